// The plugin for vitest: gives each test file a new server.
//
// Vitest ends its worker threads without notice, so they can't stop a server. Therefore the main process owns the
// servers. A worker connects to it, and has a server for as long as the connection is open.
"use strict";

const { once } = require("node:events");
const net = require("node:net");
const path = require("node:path");
const { DEAD_ADDRESS, redirect } = require("./lib/environment.js");
const { warnOnce } = require("./lib/host.js");
const { startServer } = require("./lib/server.js");

// As a setup file this would do nothing, and the tests would run with the user's AWS account.
if ("__vitest_worker__" in globalThis) {
  throw new Error('minidynamo: "minidynamo/vitest" is a plugin: import it in the config, and list it in plugins');
}

/**
 * Keeps the system from giving a server's port to another program before the worker's next server takes it. The server
 * closes this connection first, which leaves the port in the state TIME_WAIT.
 * @param {number} port
 */
function reserve(port) {
  const socket = net.connect(port, "127.0.0.1").setTimeout(1000, () => socket.destroy());
  socket.resume().write("GET /health/live HTTP/1.0\r\n\r\n");
  return new Promise((resolve) => socket.on("close", resolve).on("error", resolve));
}

/**
 * Reads the port that the worker wants, and answers with one line of JSON. Stops the server when the worker has closed
 * its side.
 * @param {net.Socket} worker
 * @param {(port: number) => Promise<import("./index.js").Server>} start
 */
async function serve(worker, start) {
  const left = new Promise((resolve) => worker.unref().on("end", resolve).on("error", resolve));
  try {
    const wanted = await Promise.race([once(worker, "data"), left]);
    if (!Array.isArray(wanted)) return void worker.end();
    const server = await start(Number(String(wanted[0])));
    worker.write(`${JSON.stringify({ endpoint: server.endpoint, port: server.port })}\n`);
    await left;
    await reserve(server.port);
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
    /** @param {{test?: {setupFiles?: string | string[], env?: object, projects?: {}, workspace?: {}}}} config */
    async config(config) {
      const test = (config.test ??= {});
      const onlyDynamoDB = options?.onlyDynamoDB;
      // A project that lacks this plugin gets no server. It must not get the user's AWS account instead.
      if (test.projects || test.workspace) redirect(process.env, DEAD_ADDRESS, onlyDynamoDB);
      const start = (/** @type {number} */ port) => startServer(options, { cwd: root, port, warn: warnOnce });
      const owner = net.createServer({ allowHalfOpen: true }, (worker) => serve(worker, start));
      await once(owner.listen(0, "127.0.0.1").unref(), "listening");
      const { port } = /** @type {net.AddressInfo} */ (owner.address());
      test.env = {
        ...test.env,
        MINIDYNAMO_VITEST_PORT: String(port),
        MINIDYNAMO_VITEST_ONLY_DYNAMODB: String(onlyDynamoDB),
      };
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
