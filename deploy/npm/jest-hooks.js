// For jest's `setupFilesAfterEnv`: the hooks that the options `reset` and `functions` need. `setupFiles` can add none.
"use strict";

const { worker } = require("./lib/host.js");
const { addHooks } = require("./lib/jest-circus.js");

if (!worker.file) {
  throw new Error('minidynamo: no server has started: list "minidynamo/jest" in setupFiles too');
}
if (worker.file.needsHooks) addHooks(worker.file);
