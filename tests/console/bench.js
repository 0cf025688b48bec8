/** Measures the size of the console's files, search speed, the delay of a failover, and page loads on a large cluster. */

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { chromium } from "@playwright/test";
import { Cluster, run } from "./cluster.js";

const isQuick = process.argv.includes("--quick");
const [TOPICS, GROUPS, RECORDS] = isQuick ? [200, 20, 200_000] : [5000, 500, 2_000_000];
const ROUNDS = 5;

const median = (values) => values.toSorted((a, b) => a - b)[values.length >> 1];

async function medianOfRounds(measure) {
  const values = [];
  for (let round = 0; round < ROUNDS; round++) values.push(await measure());
  return median(values);
}

async function forEachConcurrently(count, work) {
  let next = 0;
  const worker = async () => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: 16 }, worker));
}

async function brokerPids(cluster) {
  const status = await cluster.cli(["dev", "status"]);
  return [...status.matchAll(/^broker-\d+ +\S+ +\S+ +(\d+)/gm)].map((match) => Number(match[1]));
}

/** Returns the user and system time of processes, which the kernel counts in hundredths of a second. */
function cpuSeconds(pids) {
  const fields = pids.map((pid) => readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1].split(" "));
  return fields.reduce((sum, field) => sum + Number(field[11]) + Number(field[12]), 0) / 100;
}

/** Scans a topic for filters that match nothing. The baseline is to read the topic with a Kafka client. */
async function measureSearch(cluster) {
  await cluster.createTopic("search", 12);
  const line = (_, i) =>
    `${JSON.stringify({ id: 1e7 + i, user: { name: `user-${1000 + (i % 9000)}` }, note: "x".repeat(47) })}\n`;
  const file = join(cluster.directory, "records.ndjson");
  writeFileSync(file, Array.from({ length: RECORDS }, line).join(""));
  await cluster.cli(["produce", "search", file, "--key-field", "id"]);
  const pids = await brokerPids(cluster);
  const scan = async (filter) => {
    for (let ranges; ranges?.length !== 0;) {
      ({ remaining: ranges } = await cluster.call("POST", "/v1/topics/search/search", { ranges, filters: [filter] }));
    }
  };
  const kcat = [
    "-C",
    "-e",
    "-q",
    "-b",
    cluster.bootstrapServers,
    "-t",
    "search",
    "-f",
    "",
    "-X",
    "queued.min.messages=10000000",
  ];
  const results = {};
  for (const [name, work] of Object.entries({
    "kcat reads all records": () => run("kcat", [...kcat, "-X", "queued.max.messages.kbytes=2000000"]),
    text: () => scan({ type: "text", text: "user-x" }),
    key: () => scan({ type: "key", equals: "1" }),
    header: () => scan({ type: "header", name: "trace" }),
    "JSON field": () => scan({ type: "json", path: "user.name", equals: "user-x" }),
    "JSON field, every record parsed": () => scan({ type: "json", path: "user.name", equals: "user" }),
  })) {
    const [cpuBefore, startedAt] = [cpuSeconds(pids), performance.now()];
    for (let round = 0; round < ROUNDS; round++) await work();
    const millions = (RECORDS * ROUNDS) / 1e6;
    results[name] = {
      "million records/s": Number(((millions * 1000) / (performance.now() - startedAt)).toFixed(1)),
      "per CPU-second of the brokers": Number((millions / (cpuSeconds(pids) - cpuBefore)).toFixed(1)),
    };
  }
  console.table(results);
}

async function measureFailover(cluster, page) {
  await page.goto(`${cluster.url}/console/`);
  const card = page.locator(".node", { hasText: "Broker 3" });
  const delay = await medianOfRounds(async () => {
    await card.getByText("In service").waitFor();
    const [, , pid] = await brokerPids(cluster);
    const startedAt = performance.now();
    process.kill(pid, "SIGKILL");
    await page.waitForFunction(() => document.querySelector(".node.down")?.textContent.includes("Leads 0 partitions"));
    const elapsed = performance.now() - startedAt;
    await cluster.cli(["dev", "start", "broker-3"]);
    await cluster.cli(["health", "--wait", "120s"]);
    return elapsed;
  });
  console.log(`A killed broker is shown as out of service after ${Math.round(delay)} ms.`);
}

/** Waits until a page has its heading and nothing on it is loading, and returns the page's clock. */
async function usableAt(page) {
  const isUsable = () =>
    document.querySelector("h1") && !document.querySelector("[aria-busy=true]") && performance.now();
  const time = await (await page.waitForFunction(isUsable)).jsonValue();
  if (await page.getByText("could not be loaded").count()) throw new Error(`${page.url()} failed to load`);
  return time;
}

/** Measures each page when its URL is opened, and after a click in the console, with no response cached. */
async function measurePages(cluster, page) {
  await page.goto("about:blank");
  await forEachConcurrently(TOPICS, (i) => cluster.createTopic(`topic-${i}`, 4, { replicas: 1 }));
  await forEachConcurrently(GROUPS, (i) => cluster.commit(`group-${i}`, `topic-${i}`, [0, 0, 0, 0]));
  await cluster.cli(["health", "--wait", "300s"]);
  const paths = `. topics topics/search/records topics/search topics/search/settings groups groups/group-1 brokers
    brokers/1 reassignments rebalance quorum metadata-log users acls quotas`.split(/\s+/);
  const results = {};
  for (const path of ["no-such-page", ...paths]) {
    const url = new URL(path, `${cluster.url}/console/`).href;
    const opened = await medianOfRounds(async () => {
      await page.goto(url, { waitUntil: "commit" });
      return usableAt(page);
    });
    const clicked = await medianOfRounds(async () => {
      await page.goto(`${cluster.url}/console/no-such-page`);
      await usableAt(page);
      const startedAt = await page.locator("main a.button").evaluate((link, href) => {
        link.href = href;
        const now = performance.now();
        link.click();
        return now;
      }, url);
      return (await usableAt(page)) - startedAt;
    });
    results[path] = { "opened, ms": Math.round(opened), "clicked, ms": Math.round(clicked) };
  }
  console.log(
    `Until a page is usable, with ${TOPICS} topics of 4 partitions and ${GROUPS} groups. The first row needs no data.`,
  );
  console.table(results);
}

async function measureFiles(cluster, page) {
  await page.goto(`${cluster.url}/console/`);
  const bytes = await page.evaluate(() =>
    performance
      .getEntries()
      .filter((entry) => entry.name.includes("/console/"))
      .reduce((sum, entry) => sum + entry.encodedBodySize, 0),
  );
  console.log(`The console's files have ${Math.round(bytes / 1000)} KB compressed.`);
}

const cluster = await Cluster.start();
try {
  const browser = await chromium.launch({ executablePath: process.env.CHROMIUM, args: ["--disable-gpu"] });
  const page = await browser.newPage();
  await measureSearch(cluster);
  await measureFiles(cluster, page);
  await measureFailover(cluster, page);
  await measurePages(cluster, page);
  await browser.close();
} finally {
  await cluster.stop();
}
