// For jest's `setupFiles`: gives each test file a new server. It leaves the preset and the environment to the user.
"use strict";

const { DEAD_ADDRESS, redirect } = require("./lib/environment.js");
const { releaseLater, releasePrevious, warnOnce } = require("./lib/host.js");
const { replaceRootDir } = require("./lib/jest-root.js");
const { startServer } = require("./lib/server.js");

/** @returns {import("./index.js").Options} */
const options = () => Reflect.get(globalThis, "minidynamo") ?? {};

// Whatever goes wrong below, the tests don't get the user's AWS account.
redirect(process.env, DEAD_ADDRESS, options().onlyDynamoDB);

// Anywhere else jest would not call the function below.
if ("expect" in globalThis) {
  throw new Error('minidynamo: "minidynamo/jest" was loaded too late: list it in setupFiles, not setupFilesAfterEnv');
}

let isCalled = false;
Promise.resolve().then(() => {
  if (!isCalled) warnOnce('no server has started: use jest 28 or newer, and list "minidynamo/jest" in setupFiles');
});

/** Jest waits for this function before it loads the test file. */
module.exports = async () => {
  isCalled = true;
  await releasePrevious();
  const server = await startServer(replaceRootDir(options()), { warn: warnOnce });
  releaseLater(server.stop);
  redirect(process.env, server.endpoint, options().onlyDynamoDB);
};
