// Calls the set-up as one of jest's workers does before each test file.
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { setTimeout } = require("node:timers/promises");
const { server } = require("minidynamo");
const setUp = require("minidynamo/jest");
const { db, ids, put } = require("./db.js");

process.chdir(__dirname);
const include = { "Fn::Transform": { Name: "AWS::Include", Parameters: { Location: "table.json" } } };
const table = JSON.parse(fs.readFileSync("../my project/seed.json", "utf8").replace(/\n\{"id".*/, ""));
const describeTable = (more) => fs.writeFileSync("table.json", JSON.stringify({ ...table, ...more }));
const Users = { Type: "AWS::DynamoDB::Table", Properties: include };
fs.writeFileSync("root.json", JSON.stringify({ Resources: { Users } }));
fs.writeFileSync("users.json", '{"id": "ada"}');
const OPTIONS = { seed: ["root.json", "users.json"] };

/** Returns whether the next file has the same process. It must have the same address. */
async function keepsServer() {
  const { pid, endpoint } = server;
  await setUp();
  assert.deepEqual([server.endpoint, await server.calls(), await ids("users")], [endpoint, [], "ada"]);
  return server.pid === pid;
}

async function main() {
  describeTable();
  globalThis.minidynamo = OPTIONS;
  await setUp();
  await put("mess", "users");
  await server.fault({ effect: "fail", operation: "*", times: 0 });
  assert.ok(await keepsServer());

  const { pid } = server;
  globalThis.minidynamo = { reset: "test" };
  await setUp();
  globalThis[Symbol("JEST_STATE_SYMBOL")] = { hasStarted: true };
  const warned = () => process[Symbol.for("minidynamo.worker")].warned.size > 0;
  while (!warned()) await setTimeout(5);
  globalThis.minidynamo = OPTIONS;
  await setUp();
  assert.equal(server.pid, pid);

  for (const change of [
    () => server.snapshot("own"),
    () => db("CreateBackup", { TableName: "users", BackupName: "own" }),
    () => process.kill(server.pid, "SIGKILL"),
    () => fs.writeFileSync("users.json", '{"id":"ada"}'),
    () => describeTable({ StreamSpecification: { StreamViewType: "KEYS_ONLY" } }),
    // A new server has the seed's item in its stream.
    () => {},
  ]) {
    await change();
    assert.ok(!(await keepsServer()), String(change));
  }

  for (const [options, words] of [
    [{ reset: true }, "reset must"],
    [{ reset: "test", dbPath: "db" }, "controls: true"],
    [{ functions: { Kitchen() {} } }, "names and paths"],
  ]) {
    globalThis.minidynamo = options;
    await assert.rejects(setUp(), new RegExp(words));
  }
  console.log("passed");
}

main();
