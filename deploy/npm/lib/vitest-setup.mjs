// Runs in a worker before each test file, and asks the plugin in ../vitest.js for a server.
import { connect } from "node:net";
import { redirect } from "./environment.js";
import { releaseLater, releasePrevious } from "./host.js";

await releasePrevious();
const owner = connect(Number(process.env.MINIDYNAMO_VITEST_PORT), "127.0.0.1").setEncoding("utf8");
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
const { endpoint, error } = JSON.parse(line);
if (error) throw new Error(error);
redirect(process.env, endpoint);
