// Runs in a worker before each test file, and asks the plugin in ../vitest.js for a server.
import { connect } from "node:net";
import { DEAD_ADDRESS, redirect } from "./environment.js";
import { realProcess, releaseLater, releasePrevious } from "./host.js";

// Without isolation, a client outlives its test file. So each server of this worker gets the port of the first.
const PORT = Symbol.for("minidynamo.port");
const onlyDynamoDB = process.env.MINIDYNAMO_VITEST_ONLY_DYNAMODB === "true";

// Whatever goes wrong below, the tests don't get the user's AWS account.
redirect(process.env, DEAD_ADDRESS, onlyDynamoDB);
await releasePrevious();
const owner = connect(Number(process.env.MINIDYNAMO_VITEST_PORT), "127.0.0.1").setEncoding("utf8");
owner.write(String(realProcess[PORT] ?? 0));
const closed = new Promise((resolve) => owner.on("close", resolve));
releaseLater(() => {
  owner.ref().end();
  return closed;
});

const line = await new Promise((resolve, reject) => {
  let received = "";
  owner.on("error", reject).on("data", (text) => {
    received += text;
    if (received.endsWith("\n")) resolve(received);
  });
});
owner.unref();
const { endpoint, port, error } = JSON.parse(line);
if (error) throw new Error(error);
realProcess[PORT] = port;
redirect(process.env, endpoint, onlyDynamoDB);
