// The server that import.cjs and errors.cjs use, through its command line and DynamoDB's port.
const { spawnSync } = require("node:child_process");

const [url, binary, router, folder, endpoint] = process.argv.slice(2);

const minidynamo = (...words) => spawnSync(binary, ["--router", router, ...words], { cwd: folder, encoding: "utf8" });

/** Returns an error's body too. */
async function dynamodb(operation, request) {
  const headers = { "content-type": "application/x-amz-json-1.0", "x-amz-target": `DynamoDB_20120810.${operation}` };
  const response = await fetch(endpoint, { method: "POST", headers, body: JSON.stringify(request) });
  return response.json();
}

module.exports = { url, folder, minidynamo, dynamodb };
