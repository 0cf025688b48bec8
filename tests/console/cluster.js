/** Starts real clusters for the browser tests, and prepares their data. */

import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { request } from "@playwright/test";

// A developer's variables must not direct the tests' commands to another cluster.
for (const name of Object.keys(process.env)) {
  if (/^(TRIMARAN|KAFKA)_/.test(name) && name !== "TRIMARAN_BIN_DIR") delete process.env[name];
}

const LAUNCHER = fileURLToPath(new URL("../launcher/run", import.meta.url));

/** Runs a program to its end, and returns its output. */
export function run(file, args, { input = "", ...options } = {}) {
  return new Promise((resolve, reject) => {
    const child = execFile(file, args, { maxBuffer: 1 << 28, ...options }, (error, stdout) =>
      error ? reject(error) : resolve(stdout),
    );
    // A program that does not read its input may already have exited.
    child.stdin.on("error", () => {});
    child.stdin.end(input);
  });
}

/** Stops a child process and waits for it. */
export async function stop(child) {
  if (child.exitCode === null && child.signalCode === null && child.kill()) await once(child, "exit");
}

/** Runs `tests/launcher/run`, and returns its description of the cluster. `stop` fails if a node has panicked. */
export async function launch(...args) {
  const child = spawn(LAUNCHER, args, { stdio: ["pipe", "pipe", "inherit"] });
  const exited = once(child, "exit");
  const stop = async () => {
    child.stdin.end();
    const [status, signal] = await exited;
    if (status !== 0) throw new Error(`the launcher exited with ${signal ?? status}; see its output above`);
  };
  for await (const line of createInterface(child.stdout)) return { ...JSON.parse(line), stop };
  throw new Error("the cluster did not start; see the launcher's output above");
}

/** A cluster of `trimaran dev`. */
export class Cluster {
  static async start(...args) {
    const launcher = await launch("dev", ...args);
    const { url, directory, bootstrap_servers: bootstrapServers, admin_password: password } = launcher;
    const cluster = Object.assign(new Cluster(), { launcher, url, directory, bootstrapServers, password });
    const extraHTTPHeaders = password ? { Authorization: `Basic ${btoa(`admin:${password}`)}` } : {};
    const options = { baseURL: cluster.url, extraHTTPHeaders, ignoreHTTPSErrors: true, timeout: 120_000 };
    cluster.http = await request.newContext(options);
    cluster.v3 = `/v3/clusters/${(await cluster.call("GET", "/v1/cluster")).cluster_id}`;
    return cluster;
  }

  async stop() {
    await this.http.dispose();
    await this.launcher.stop();
  }

  /** Sends a request as a super user, and returns the parsed response. */
  async call(method, path, data) {
    const response = await this.http.fetch(path, { method, data });
    const text = await response.text();
    if (!response.ok()) throw new Error(`${method} ${path}: ${response.status()} ${text}`);
    return text ? JSON.parse(text) : null;
  }

  /** Runs `trimaran` in the cluster's directory, where it finds the cluster. */
  cli(args, input) {
    return run(this.launcher.program, args, { cwd: this.directory, input });
  }

  /** Starts `trimaran` in the background. */
  spawn(args) {
    return spawn(this.launcher.program, args, { cwd: this.directory, stdio: ["pipe", "ignore", "ignore"] });
  }

  createTopic(name, partitions = 1, { replicas, settings = {} } = {}) {
    return this.call("POST", `${this.v3}/topics`, {
      topic_name: name,
      partitions_count: partitions,
      replication_factor: replicas,
      configs: Object.entries(settings).map(([name, value]) => ({ name, value })),
    });
  }

  /** Produces records in order. A key, a value or a header's value is a string, a buffer or null. */
  async produce(topic, records) {
    const base64 = (bytes) => (bytes === null ? null : Buffer.from(bytes).toString("base64"));
    const field = (bytes = null) => (bytes === null ? undefined : { type: "BINARY", data: base64(bytes) });
    const lines = records.map(({ partition = 0, timestamp, key, value, headers = {} }) =>
      JSON.stringify({
        partition_id: partition,
        timestamp,
        key: field(key),
        value: field(value),
        headers: Object.entries(headers).map(([name, value]) => ({ name, value: base64(value) })),
      }),
    );
    const response = await this.http.post(`${this.v3}/topics/${topic}/records`, {
      data: Buffer.from(lines.join("\n")),
      headers: { "Content-Type": "application/json" },
    });
    const text = await response.text();
    if (text.match(/"error_code":200/g)?.length !== records.length) throw new Error(`produce failed: ${text}`);
  }

  /** Returns the keys, values and headers of partition 0 as buffers, without using the search route. */
  async records(topic, offset = 0) {
    const headers = { Accept: "application/vnd.kafka.binary.v2+json" };
    const response = await this.http.get(`/topics/${topic}/partitions/0/records?offset=${offset}`, { headers });
    const decode = (base64) => (base64 === null ? null : Buffer.from(base64, "base64"));
    return (await response.json()).map(({ key, value, headers = [] }) => ({
      key: decode(key),
      value: decode(value),
      headers: Object.fromEntries(headers.map((header) => [header.key, decode(header.value)])),
    }));
  }

  /** Commits offsets, given by partition. */
  commit(group, topic, offsets) {
    const data = offsets.map((next_offset, partition_id) => ({ topic_name: topic, partition_id, next_offset }));
    return this.call("PUT", `${this.v3}/consumer-groups/${encodeURIComponent(group)}/offsets`, { data });
  }
}
