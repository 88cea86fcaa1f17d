// A small client, because each test file would need a second to load the SDK.
const { fetch } = globalThis;

async function db(operation, request = {}) {
  const headers = { "X-Amz-Target": `DynamoDB_20120810.${operation}`, "Content-Type": "application/x-amz-json-1.0" };
  const body = JSON.stringify(request);
  const response = await fetch(process.env.AWS_ENDPOINT_URL, { method: "POST", headers, body });
  if (!response.ok) throw new Error(await response.text());
  return response.json();
}

exports.db = db;
exports.put = (id, TableName = "orders") => db("PutItem", { TableName, Item: { id: { S: id } } });
exports.ids = async (TableName = "orders") =>
  (await db("Scan", { TableName })).Items.map((it) => it.id.S).sort().join(" ");
