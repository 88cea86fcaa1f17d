// index.d.ts documents this interface.
"use strict";

const { startServer } = require("./lib/server.js");

/** @param {import("./index.js").Options} options */
function start(options = {}) {
  return startServer(options);
}

module.exports = { start };
