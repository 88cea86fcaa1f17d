// A `dev` that a test can freeze, kill and start with other flags.
// Each run takes free ports. A relay gives them all one URL, so no other process can take the port in between.
const { spawn } = require("node:child_process");
const { once } = require("node:events");
const net = require("node:net");
const { createInterface } = require("node:readline");
const { pipeline } = require("node:stream");

const FREE_PORTS = ["--listen", "--admin-listen", "--dynamodb-listen"].map((flag) => `${flag}=127.0.0.1:0`);

class Server {
  url;
  #command;
  #child;
  #port;

  constructor(binary, directory) {
    this.#command = [binary, "dev", "--nodes=1", `--data-dir=${directory}`, ...FREE_PORTS];
    // A frozen server would not notice that its parent has ended.
    process.on("exit", () => this.#child?.kill("SIGKILL"));
  }

  async #listen() {
    const relay = net.createServer((client) => {
      if (this.#port) pipeline(client, net.connect(this.#port, "127.0.0.1"), client, () => {});
      else client.destroy();
    });
    await once(relay.listen(0, "127.0.0.1").unref(), "listening");
    return `http://127.0.0.1:${relay.address().port}`;
  }

  async start(...flags) {
    this.url ??= await this.#listen();
    const [binary, ...words] = this.#command;
    const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("MINIDYNAMO_")));
    env.MINIDYNAMO_PARENT_PID = String(process.pid);
    this.#child = spawn(binary, [...words, ...flags], { env, stdio: ["ignore", "ignore", "pipe"] });
    this.#port = await new Promise((resolve, reject) => {
      this.#child.on("close", () => reject(new Error("The server has ended before it was ready.")));
      createInterface(this.#child.stderr).on("line", (line) => {
        console.error(line);
        const port = /in a browser: http:.*:(\d+)$/.exec(line)?.[1];
        if (port) resolve(Number(port));
      });
    });
  }

  signal(name) {
    this.#child.kill(name);
  }

  async kill() {
    this.#port = undefined;
    this.signal("SIGKILL");
    await once(this.#child, "exit");
  }
}

module.exports = { Server };
