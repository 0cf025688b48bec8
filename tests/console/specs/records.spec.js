import { Cluster, run, stop } from "../cluster.js";
import { button, column, download, expect, field, fill, link, review, rows, submit, test } from "../fixtures.js";

const START = (Math.floor(Date.now() / 1000) - 600) * 1000;
const BINARY = Buffer.from([0, 255, 254, 65]);

let cluster;
test.beforeAll(async () => {
  cluster = await Cluster.start();
  await cluster.createTopic("orders", 3);
  const orders = Array.from({ length: 120 }, (_, i) => ({
    partition: i % 3,
    timestamp: START + i * 1000,
    key: `order-${i}`,
    value: JSON.stringify({ id: i, customer: { tier: i % 40 === 0 ? "gold" : "basic" }, paid: i % 2 === 0, items: [] }),
    headers: i === 77 ? { trace: "abc" } : {},
  }));
  await cluster.produce("orders", orders);
});
test.afterAll(() => cluster.stop());

const open = (page, topic, query = "") => page.goto(`${cluster.url}/console/topics/${topic}/records${query}`);
const keys = (page) => column(page, "Records", 4);
const progress = (page) => page.getByRole("group", { name: "Progress" });
const orderKeys = (first, count, step) => Array.from({ length: count }, (_, i) => `order-${first + i * step}`);

async function addFilter(page, kind, values) {
  await field(page, "Search by").selectOption({ label: kind });
  for (const [label, value] of Object.entries(values)) await field(page, label).fill(value);
  await button(page, "Search").click();
}

test("records are listed from the newest, the oldest, an offset or a time", async ({ page }) => {
  await open(page, "orders");
  await expect(keys(page)).toHaveText(orderKeys(119, 50, -1));
  await review(page, "records");
  await button(page, "Load more").click();
  await expect(keys(page)).toHaveText(orderKeys(119, 100, -1));

  await button(page, "Oldest").click();
  await expect(keys(page)).toHaveText(orderKeys(0, 50, 1));

  await button(page, "From offset").click();
  await field(page, "Offset").fill("38");
  await button(page, "Go").click();
  await field(page, "Partition").selectOption({ label: "Partition 1" });
  await page.reload();
  await expect(keys(page)).toHaveText(["order-115", "order-118"]);

  await field(page, "Partition").selectOption({ label: "All partitions" });
  await button(page, "From time").click();
  const local = new Date(START + 117_000 + 5.5 * 3_600_000).toISOString().slice(0, 19);
  await field(page, "Time").fill(local.replace(/:00$/, ""));
  await button(page, "Go").click();
  await expect(keys(page)).toHaveText(orderKeys(117, 3, 1));
  await expect(column(page, "Records", 3).first()).toHaveText(`${local.replace("T", " ")}.000`);

  await open(page, "orders", "?filter=nonsense");
  await expect(page.getByText("This search is invalid")).toBeVisible();
});

test("the broker searches by text, key, header and JSON field, and states what it scanned @short", async ({ page }) => {
  await open(page, "orders");
  await addFilter(page, "JSON field", { "Field path": "customer.tier", "Search for": "gold" });
  await expect(keys(page)).toHaveText(["order-80", "order-40", "order-0"]);
  await addFilter(page, "Text contains", { "Search for": '"id":40' });
  await expect(keys(page)).toHaveText(["order-40"]);
  await progress(page).getByText("Scanned all 120 offsets").click();
  await expect(progress(page).getByRole("listitem")).toHaveText(
    [0, 1, 2].map((i) => `Partition ${i}: offsets 0 to 39`),
  );
  await review(page, "records-search");

  await addFilter(page, "Key is", { "Search for": "order-0" });
  await expect(page.getByText("No record matches")).toBeVisible();
  await button(page, 'Remove the filter text="id":40').click();
  await expect(keys(page)).toHaveText(["order-0"]);

  await open(page, "orders");
  await addFilter(page, "Header", { "Header name": "trace" });
  await expect(keys(page)).toHaveText(["order-77"]);
});

test("a search stops at its budget or on request, and resumes without missing a record", async ({ page }) => {
  await cluster.createTopic("haystack", 1, { replicas: 1 });
  const hay = `"${"hay ".repeat(250)}"\n`.repeat(20_000);
  await cluster.cli(["produce", "haystack"], `"needle 1"\n${hay}"needle 2"\n${hay}"needle 3"\n`);

  await open(page, "haystack", "?budget=16&filter=text%3Dneedle");
  await expect(progress(page)).toContainText("The budget is used up. 1 match.");
  await review(page, "records-budget");

  // Holding the request back keeps the search running until it is stopped.
  await page.route("**/search", () => {});
  await button(page, "Resume").click();
  await button(page, "Stop").click();
  await expect(progress(page)).toContainText("Stopped. 1 match.");
  await page.unroute("**/search");

  await field(page, "Budget").selectOption({ label: "Scan everything" });
  await button(page, "Resume").click();
  await expect(progress(page)).toContainText("3 matches. Scanned all 40,003 offsets");
  await expect(column(page, "Records", 5)).toHaveText(['"needle 3"', '"needle 2"', '"needle 1"']);
});

test("a record is produced, shown in each format, and resent with its other bytes unchanged @short", async ({
  page,
}) => {
  const json = '{"id":73314510714175488,"price":1.10,"tags":["a",{}]}';
  await cluster.createTopic("edits");
  await open(page, "edits");
  await button(page, "Produce").click();
  await button(page.getByRole("group", { name: "Key format" }), "Hex").click();
  await button(page, "Add header").click();
  await fill(page, { Key: "00 ff fe 41", Value: "{", "Header 1 name": "source", "Header 1 value": "café" });
  await button(page.getByRole("dialog"), "Produce").click();
  await expect(page.getByRole("alert")).toContainText("The value is not valid JSON");
  await review(page, "produce");
  await submit(page, { Value: json });
  expect(await cluster.records("edits")).toEqual([
    { key: BINARY, value: Buffer.from(json), headers: { source: Buffer.from("café") } },
  ]);

  await link(rows(page, "Records"), "0").click();
  await page.reload();
  const [key, value] = ["Key", "Value"].map((name) => page.getByRole("region", { name, exact: true }));
  await expect(value.locator("pre")).toHaveJSProperty(
    "textContent",
    '{\n  "id": 73314510714175488,\n  "price": 1.10,\n  "tags": [\n    "a",\n    {}\n  ]\n}',
  );
  await expect(key.locator("pre")).toHaveText("00000000 00 ff fe 41 ...A");
  await review(page, "record");
  await button(value, "Text").click();
  await expect(value.locator("pre")).toHaveText(json);
  await button(page, "source").click();
  await button(page.getByRole("region", { name: "Header source" }), "Hex").click();
  await expect(page.getByRole("region", { name: "Header source" })).toContainText("63 61 66 c3 a9");
  expect(await download(page, button(key, "Download the bytes"))).toEqual(BINARY);

  const original = { key: Buffer.from("k"), value: Buffer.from("\ufeffone\r\ntwo"), headers: { a: BINARY, b: null } };
  await cluster.produce("edits", [original]);
  await open(page, "edits", "?record=0:1");
  await button(page, "Edit and resend").click();
  await button(page.getByRole("group", { name: "Value format" }), "Hex").click();
  await expect(field(page.getByRole("dialog"), "Value")).toHaveValue("ef bb bf 6f 6e 65 0d 0a 74 77 6f");
  await submit(page, { Key: "changed" });
  await expect(keys(page)).toHaveText(["changed", "k", "00 ff fe 41"]);
  expect(await cluster.records("edits", 2)).toEqual([{ ...original, key: Buffer.from("changed") }]);
});

test("markup stays text, and downloads are whole and contain no formulas @short", async ({ page }) => {
  const markup = '<img src=x onerror="alert(1)"><script>alert(2)</script>';
  const long = "x".repeat(5000);
  // Retention would delete these records, whose timestamps are in 1970.
  await cluster.createTopic("untrusted", 1, { settings: { "retention.ms": "-1" } });
  await cluster.produce("untrusted", [
    { timestamp: 1, key: markup, value: markup, headers: { [markup]: markup } },
    { timestamp: 2, key: "=1+1", value: ' @SUM(A1),"x";-1+1' },
    { timestamp: 3, key: BINARY, value: long },
    { timestamp: 4, key: "-9223372036854775808", value: null },
  ]);
  await open(page, "untrusted", "?start=oldest");
  await expect(keys(page)).toHaveText([markup, "=1+1", "00 ff fe 41", "-9223372036854775808"]);

  const csv = (await download(page, button(page, "Download as CSV"))).toString().split("\r\n");
  expect(csv[0]).toBe("\ufeffpartition,offset,timestamp,key,key_encoding,value,value_encoding,headers");
  expect(csv.slice(2)).toEqual([
    `0,1,2,"'=1+1","utf-8","' @SUM(A1),""x"";'-1+1","utf-8","[]"`,
    `0,2,3,"AP/+QQ==","base64","${long}","utf-8","[]"`,
    `0,3,4,"-9223372036854775808","utf-8",,,"[]"`,
    "",
  ]);
  const lines = (await download(page, button(page, "Download as JSON"))).toString().trim().split("\n");
  expect(lines.map((line) => JSON.parse(line).value)).toEqual([markup, ' @SUM(A1),"x";-1+1', long, null]);

  await rows(page, "Records").first().getByText(markup).first().click();
  await expect(page.getByRole("dialog").getByText(markup, { exact: true })).toHaveCount(4);
  await expect(page.locator("main img, main script")).toHaveCount(0);
});

test("a value of 10 MB is truncated on the page and downloads whole", async ({ page }) => {
  await cluster.createTopic("large", 1, { replicas: 1, settings: { "max.message.bytes": "20000000" } });
  const value = JSON.stringify(Array.from({ length: 1_400_000 }, (_, i) => i));
  const kcat = ["-P", "-b", cluster.bootstrapServers, "-t", "large", "-X", "message.max.bytes=20000000"];
  await run("kcat", kcat, { input: `${value}\n` });
  expect(value.length).toBeGreaterThan(10_000_000);

  await open(page, "large");
  await link(rows(page, "Records"), "0").click();
  await expect(page.getByText("These are the first 64 KiB.")).toBeVisible();
  expect(await page.evaluate(() => document.body.textContent.length)).toBeLessThan(200_000);
  const bytes = await download(page, button(page, "Download the bytes"));
  expect(bytes.equals(Buffer.from(value))).toBe(true);
});

test("the live tail shows new records, resumes where it paused, and stays bounded in a flood", async ({ page }) => {
  await cluster.createTopic("live", 2);
  await cluster.produce("live", [{ key: "old" }]);
  await open(page, "live");
  await expect(keys(page)).toHaveText(["old"]);
  await button(page, "Live").click();
  await expect(page.getByText("Waiting for records")).toBeVisible();
  await cluster.produce("live", [{ key: "first", partition: 1 }]);
  await expect(keys(page)).toHaveText(["first"]);
  await button(page, "Pause").click();
  await cluster.produce("live", [{ key: "while paused" }]);
  await button(page, "Resume").click();
  await expect(keys(page)).toHaveText(["while paused", "first"]);

  const producer = cluster.spawn(["produce", "live"]);
  const flood = '{"flood": true}\n'.repeat(20_000);
  let sent = 2;
  try {
    await expect(async () => {
      await new Promise((resolve) => producer.stdin.write(flood, resolve));
      sent += 20_000;
      await expect(rows(page, "Records")).toHaveCount(200, { timeout: 200 });
    }).toPass({ intervals: [0] });
    producer.stdin.end();
    const accounted = async () => {
      const [, received, skipped] = /([\d,]+) records received.*Skipped ([\d,]+)/.exec(
        await progress(page).textContent(),
      );
      return Number(received.replaceAll(",", "")) + Number(skipped.replaceAll(",", ""));
    };
    await expect.poll(accounted).toBe(sent);
  } finally {
    await stop(producer);
  }
  await expect(rows(page, "Records")).toHaveCount(200);
  await review(page, "records-live");
});
