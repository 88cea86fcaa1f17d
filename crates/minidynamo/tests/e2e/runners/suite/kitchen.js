const { put } = require("./db.js");

exports.main = async (event) => {
  for (const record of event.Records) await put(record.dynamodb.Keys.id.S, "tickets");
};
