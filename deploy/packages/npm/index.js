// Starts a temporary Kafka-compatible cluster, usually for a test. index.d.ts describes the interface.
// The module is CommonJS, which every test runner can load.

const { execFile, spawn } = require("node:child_process");
const { once } = require("node:events");
const { join } = require("node:path");
const { createInterface } = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const { promisify } = require("node:util");

const READY_MS = 180_000;
const executable = join(__dirname, "bin", "trimaran");

/** Omits the user's servers and credentials, so that no command reaches another cluster. */
function environment() {
  return Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("TRIMARAN_")));
}

class Cluster {
  #supervisor;

  /**
   * @param {import("node:child_process").ChildProcess} supervisor
   * @param {{bootstrap_servers: string, http_urls: string[], data: string}} summary
   */
  constructor(supervisor, summary) {
    this.#supervisor = supervisor;
    this.bootstrapServers = summary.bootstrap_servers;
    this.httpUrls = summary.http_urls;
    this.httpUrl = summary.http_urls[0];
    this.directory = summary.data;
  }

  /** @param {readonly string[]} args */
  async run(args, input = "") {
    const env = {
      ...environment(),
      TRIMARAN_SERVER: this.httpUrls.join(","),
      TRIMARAN_DEV_DATA: this.directory,
      XDG_CONFIG_HOME: this.directory,
    };
    const running = promisify(execFile)(executable, args, { env, maxBuffer: Number.POSITIVE_INFINITY });
    // A command may exit without reading its input. Its exit status decides the result.
    running.child.stdin?.on("error", () => {}).end(input);
    return (await running).stdout;
  }

  /** @param {number} broker */
  async killBroker(broker) {
    await this.#control("kill", `broker-${broker}`);
  }

  /** @param {number} broker */
  async stopBroker(broker) {
    await this.#control("stop", `broker-${broker}`);
  }

  /** @param {number} broker */
  async startBroker(broker) {
    const name = `broker-${broker}`;
    await this.#control("start", name);
    const deadline = performance.now() + READY_MS;
    for (;;) {
      const status = (await this.#control("status")).find(({ node }) => node === name);
      if (status?.state === "ready") return;
      if (status?.state !== "starting" || performance.now() > deadline) {
        throw new Error(`${name} did not become ready: ${status?.detail}`);
      }
      await sleep(50);
    }
  }

  async close() {
    this.#supervisor.ref();
    if (this.#supervisor.kill()) await once(this.#supervisor, "exit");
  }

  /**
   * @param {string[]} args
   * @returns {Promise<{node: string, state: string, detail: string | null}[]>}
   */
  async #control(...args) {
    return JSON.parse(await this.run(["dev", ...args, "--json"]));
  }
}

/** @type {typeof import("./index").start} */
async function start({ brokers = 1, controllers = 1, settings = {}, ...others } = {}) {
  const [unknown] = Object.keys(others);
  if (unknown) throw new TypeError(`unknown option '${unknown}'; the options are brokers, controllers and settings`);
  const args = ["dev", "--ephemeral", `--brokers=${brokers}`, `--controllers=${controllers}`];
  args.push(...Object.entries(settings).map(([key, value]) => `--set=${key}=${value}`));
  const supervisor = spawn(executable, args, { env: environment(), detached: true });
  let errors = "";
  supervisor.stderr.setEncoding("utf8").on("data", (text) => {
    errors += text;
  });
  const line = await new Promise((resolve, reject) => {
    createInterface(supervisor.stdout).once("line", resolve);
    supervisor.once("error", reject);
    supervisor.once("close", () => reject(new Error(`the cluster did not start: ${errors.trim()}`)));
  });
  // A cluster that a test has not closed must not keep this process running.
  supervisor.stdout.destroy();
  supervisor.stderr.destroy();
  supervisor.unref();
  return new Cluster(supervisor, JSON.parse(line));
}

module.exports = { executable, start };
