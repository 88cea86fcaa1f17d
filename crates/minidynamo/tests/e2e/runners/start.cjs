// The cases of `start`.
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { DynamoDB } = require("@aws-sdk/client-dynamodb");
const { start } = require("minidynamo");

async function main() {
  fs.writeFileSync("-a, b.json", fs.readFileSync("seed.json", "utf8").replace("users", "admins"));
  const first = await start({ seed: ["seed.json", "-a, b.json"], dbPath: "db", timeout: Infinity });
  assert.equal(first.endpoint, `http://127.0.0.1:${first.port}`);
  assert.doesNotMatch(JSON.stringify(first), /TMPDIR/);
  await Promise.all([first.stop(), first.stop()]);
  assert.throws(() => process.kill(first.pid, 0), /ESRCH/);
  await first.stop();

  const second = await start({ dbPath: "db", args: ["--log-level", "trace"] });
  assert.deepEqual((await new DynamoDB(second.config).listTables({})).TableNames, ["admins", "users"]);
  await second[Symbol.asyncDispose]();
  assert.throws(() => process.kill(second.pid, 0), /ESRCH/);
  assert.match(second.log, /INFO/);

  for (const [options, words] of [
    [{ seed: "absent.json" }, "absent.json"],
    [{ seed: "count.py" }, "count.py"],
    [{ args: ["--help"] }, "ended with code 0"],
    [{ seed: "endless", timeout: 1 }, "not ready within"],
    [{ seed: { TableName: "users" } }, "seed must"],
    [{ port: 65536 }, "port must"],
    [{ dbPath: "" }, "dbPath must"],
    [{ args: "-sharedDb" }, "args must"],
    [{ timeout: 0 }, "timeout must"],
    [{ onlyDynamoDB: "yes" }, "onlyDynamoDB must"],
    [{ seeds: [] }, "unknown option"],
    ["seed.json", "must be an object"],
  ]) {
    await assert.rejects(start(options), { message: new RegExp(`^minidynamo: .*${words}.*$`) });
  }
  console.log("passed");
}

main();
