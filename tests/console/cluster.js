/** Starts real clusters for the browser tests and the benchmark, and prepares their data. */

import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { request } from "@playwright/test";

// A developer's variables must not direct the tests' commands to another cluster.
for (const name of Object.keys(process.env)) {
  if (/^(TRIMARAN|KAFKA)_/.test(name) && name !== "TRIMARAN_BIN_DIR") delete process.env[name];
}

export const program = (name) => join(process.env.TRIMARAN_BIN_DIR, name);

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

/** A cluster of `trimaran dev`. */
export class Cluster {
  static async start(...args) {
    const cluster = new Cluster();
    const directory = mkdtempSync(join(tmpdir(), "trimaran-console-"));
    const child = spawn(program("trimaran"), ["dev", ...args], { cwd: directory, stdio: ["ignore", "pipe", "pipe"] });
    const banner = await new Promise((resolve, reject) => {
      let output = "";
      const append = (chunk) => {
        output += chunk;
        if (output.includes("Ctrl-C stops")) resolve(output);
      };
      child.stdout.on("data", append);
      child.stderr.on("data", append);
      child.on("exit", () => reject(new Error(`trimaran dev exited:\n${output}`)));
    });
    Object.assign(cluster, { directory, child });
    cluster.url = /Console: (\S+)\/console\//.exec(banner)[1];
    cluster.bootstrapServers = /bootstrap\.servers=(\S+)/.exec(banner)[1];
    const extraHTTPHeaders = {};
    if (args.includes("--secure")) {
      cluster.password = readFileSync(join(directory, ".trimaran-dev/client/admin.password"), "utf8").trim();
      extraHTTPHeaders.Authorization = `Basic ${btoa(`admin:${cluster.password}`)}`;
    }
    const options = { baseURL: cluster.url, extraHTTPHeaders, ignoreHTTPSErrors: true, timeout: 120_000 };
    cluster.http = await request.newContext(options);
    cluster.v3 = `/v3/clusters/${(await cluster.call("GET", "/v1/cluster")).cluster_id}`;
    return cluster;
  }

  async stop() {
    await this.http.dispose();
    await stop(this.child);
    rmSync(this.directory, { recursive: true });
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
    return run(program("trimaran"), args, { cwd: this.directory, input });
  }

  /** Starts `trimaran` in the background. */
  spawn(args) {
    return spawn(program("trimaran"), args, { cwd: this.directory, stdio: ["pipe", "ignore", "ignore"] });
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
