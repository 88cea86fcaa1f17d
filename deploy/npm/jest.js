// For jest's `setupFiles`: gives each test file a new server. It leaves the preset and the environment to the user.
"use strict";

const { redirect } = require("./lib/environment.js");
const { releaseLater, releasePrevious } = require("./lib/host.js");
const { startServer } = require("./lib/server.js");

// Anywhere else jest would not call the function below, and the tests would run with the user's AWS account.
if ("expect" in globalThis) {
  throw new Error('minidynamo: "minidynamo/jest" was loaded too late: list it in setupFiles, not setupFilesAfterEnv');
}

/** Jest waits for this function before it loads the test file. */
module.exports = async () => {
  await releasePrevious();
  const server = await startServer(Reflect.get(globalThis, "minidynamo") ?? {});
  releaseLater(server.stop);
  redirect(process.env, server.endpoint);
};
