// The plugin for vitest: gives each test file a new server.
//
// Vitest ends its worker threads without notice, so they can't stop a server. Therefore the main process owns the
// servers. A worker connects to it, and has a server for as long as the connection is open.
"use strict";

const { once } = require("node:events");
const net = require("node:net");
const path = require("node:path");
const { startServer } = require("./lib/server.js");

// As a setup file this would do nothing, and the tests would run with the user's AWS account.
if ("__vitest_worker__" in globalThis) {
  throw new Error('minidynamo: "minidynamo/vitest" is a plugin: import it in the config, and list it in plugins');
}

/**
 * Answers with one line of JSON, and stops the server when the worker has closed its side.
 * @param {net.Socket} worker
 * @param {Promise<import("./index.js").Server>} starting
 */
async function serve(worker, starting) {
  const left = new Promise((resolve) => worker.unref().resume().on("end", resolve).on("error", resolve));
  try {
    const server = await starting;
    worker.write(`${JSON.stringify({ endpoint: server.endpoint })}\n`);
    await left;
    await server.stop();
  } catch (error) {
    worker.write(`${JSON.stringify({ error: /** @type {Error} */ (error).message })}\n`);
  }
  worker.end();
}

/** @param {import("./index.js").Options} options */
module.exports = function minidynamo(options = {}) {
  let root = ".";
  return {
    name: "minidynamo",
    // Vite may read the same file for a build.
    apply: () => Boolean(process.env.VITEST),
    /** @param {{test?: {setupFiles?: string | string[], env?: object}}} config */
    async config(config) {
      const owner = net.createServer({ allowHalfOpen: true }, (worker) => serve(worker, startServer(options, root)));
      await once(owner.listen(0, "127.0.0.1").unref(), "listening");
      const { port } = /** @type {net.AddressInfo} */ (owner.address());
      const test = (config.test ??= {});
      test.env = { ...test.env, MINIDYNAMO_VITEST_PORT: String(port) };
      // The user's setup files may create clients, so they must run after ours.
      test.setupFiles = [path.join(__dirname, "lib", "vitest-setup.mjs"), test.setupFiles ?? []].flat();
      return { test: { sequence: { setupFiles: "list" } } };
    },
    /** @param {{root: string}} config */
    configResolved(config) {
      root = config.root;
    },
  };
};
