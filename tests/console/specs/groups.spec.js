import { Cluster, stop } from "../cluster.js";
import { button, column, expect, fill, link, review, rows, stat, submit, test } from "../fixtures.js";

const START = (Math.floor(Date.now() / 60_000) - 120) * 60_000;

let cluster;
test.beforeAll(async () => {
  cluster = await Cluster.start();
});
test.afterAll(() => cluster.stop());

/** Creates a topic with 20 records in each of two partitions, a minute apart. */
async function createTopic(name) {
  await cluster.createTopic(name, 2);
  const record = (_, i) => ({ partition: i % 2, timestamp: START + (i >> 1) * 60_000, value: `${i}` });
  await cluster.produce(name, Array.from({ length: 40 }, record));
}

test("lag is shown in records and in time, with its trend", async ({ page }) => {
  await page.goto(`${cluster.url}/console/groups`);
  await expect(page.getByText("No consumer groups yet")).toBeVisible();
  await createTopic("orders");
  await cluster.commit("billing", "orders", [5, 20]);
  await expect(column(page, "Consumer groups", 5)).toHaveText(["15"]);
  await cluster.produce("orders", Array(10).fill({ value: "1" }));
  await expect(column(page, "Consumer groups", 6)).toContainText(["Rising"]);
  await review(page, "groups");

  await link(page, "billing").click();
  await expect(column(page, "Offsets", 5)).toHaveText(["25", "0"]);
  await expect(stat(page, "Lag in time")).toHaveText(/^(1\.9|2) h$/);
  await expect(page.getByText("No members")).toBeVisible();
  await link(rows(page, "Offsets"), "5").click();
  await expect(column(page, "Records", 2).first()).toHaveText("5");
  await page.goBack();

  await expect(stat(page, "Trend")).toHaveText("Steady");
  const consumer = cluster.spawn(["consume", "orders", "--group", "billing", "--follow"]);
  try {
    await expect(column(page, "Members", 4)).toHaveText(["orders 0, 1"]);
    await expect(stat(page, "Lag")).toHaveText("0");
    await expect(stat(page, "Trend")).toContainText("Falling");
    await review(page, "group");
    await button(page, "Reset offsets").click();
    await expect(page.getByRole("dialog")).toContainText("Stop its consumers");
    await expect(button(page.getByRole("dialog"), "Reset offsets")).toBeDisabled();
  } finally {
    await stop(consumer);
  }
});

test("a dead member is removed, and another gets its partitions @short", async ({ page }) => {
  await createTopic("shipments");
  for (const name of ["alive", "dead"]) {
    await cluster.call("POST", "/consumers/shipping", { name });
    await cluster.call("POST", `/consumers/shipping/instances/${name}/subscription`, { topics: ["shipments"] });
  }
  await page.goto(`${cluster.url}/console/groups/shipping`);
  await button(page, "Remove dead").click();
  await button(page.getByRole("dialog"), "Remove member").click();
  await expect(column(page, "Members", 4)).toHaveText(["shipments 0, 1"]);
});

test("offsets are reset as the preview shows, in a group whose name is markup @short", async ({
  page,
  expectedFailures,
}) => {
  const name = '<img src=x onerror="alert(1)"> a/b?c#d%';
  await createTopic("payments");
  await cluster.commit(name, "payments", [5, 18]);
  await cluster.call("PATCH", `${cluster.v3}/topics/payments`, { partitions_count: 3 });
  await page.goto(`${cluster.url}/console/groups`);
  await link(page, name).click();
  await page.reload();
  await expect(page.getByRole("heading", { level: 1 })).toHaveText(name);

  await button(page, "Reset offsets").click();
  const time = new Date(START + 12 * 60_000 + 5.5 * 3_600_000).toISOString().slice(0, 16);
  for (const [target, expected] of [
    [{ "Reset to": "The earliest offset" }, ["0", "0", "0"]],
    [{ "Reset to": "The latest offset" }, ["20", "20", "0"]],
    [{ "Reset to": "An offset", Offset: "7" }, ["7", "7", "0"]],
    [{ "Reset to": "The current offset, shifted", "Shift by": "-10" }, ["0", "8"]],
    [{ Topic: "payments", "Reset to": "A time", Time: time }, ["12", "12", "0"]],
  ]) {
    await fill(page, target);
    await expect(column(page, "Preview", 3)).toHaveText(expected);
  }
  await expect(column(page, "Preview", 4)).toHaveText(["Skips 7", "Repeats 6", "First commit"]);
  await review(page, "group-reset");
  await submit(page);
  await expect(column(page, "Offsets", 3)).toHaveText(["12", "12", "0"]);

  // The group's page may poll once more before it closes.
  expectedFailures.push(404);
  await button(page, "Delete group").click();
  await submit(page, { [`Type ${name} to confirm`]: name });
  await expect(page.getByRole("heading", { level: 1 })).toHaveText("Consumer groups");
  await expect(link(page, name)).toHaveCount(0);
  const { data } = await cluster.call("GET", `${cluster.v3}/consumer-groups`);
  expect(data.map((group) => group.consumer_group_id)).not.toContain(name);
});

test("an offset above 2^53 is not rounded", async ({ page }) => {
  await cluster.createTopic("far");
  const response = await cluster.http.put(`${cluster.v3}/consumer-groups/far/offsets`, {
    data: Buffer.from('{"data": [{"topic_name": "far", "partition_id": 0, "next_offset": 9007199254740993}]}'),
    headers: { "Content-Type": "application/json" },
  });
  expect(response.ok(), await response.text()).toBe(true);
  await page.goto(`${cluster.url}/console/groups/far`);
  await expect(column(page, "Offsets", 3)).toHaveText(["9,007,199,254,740,993"]);
});

test("a queue shows its progress, and is redriven, configured and deleted @short", async ({
  page,
  expectedFailures,
}) => {
  const name = "<b>mail</b> a?c#d%";
  const url = `/v1/queues/${encodeURIComponent(name)}`;
  const receive = async (max_records) =>
    (await cluster.call("POST", `${url}/receive`, { topic: "jobs", max_records, lease_ms: 3_600_000 })).records;
  await page.goto(`${cluster.url}/console/`);
  await link(page, "Queues").click();
  await expect(page.getByText("No queues yet")).toBeVisible();

  await cluster.createTopic("jobs");
  await cluster.produce(
    "jobs",
    Array.from({ length: 7 }, (_, i) => ({ key: `${100 + i}`, value: "1", timestamp: START })),
  );
  await cluster.call("PUT", `${url}/settings`, { "errors.deadletterqueue.topic.name": "failed-jobs" });
  const receipts = (await receive(7)).map((record) => record.receipt);
  expect(receipts).toHaveLength(7);
  await cluster.call("POST", `${url}/acknowledge`, { receipts: [receipts[0]] });
  await cluster.call("POST", `${url}/reject`, { receipts: [receipts[1]] });
  await cluster.call("POST", `${url}/release`, { receipts: receipts.slice(2, 4), delay_ms: 3_600_000 });
  await cluster.call("POST", `${url}/release`, { receipts: [receipts[4]] });
  await receive(1);
  const age = /^2(\.1)? h$/;
  await expect(rows(page, "Queues").locator("td")).toHaveText([name, "jobs", "6", "3", "2", age, "1", "Blocked"]);
  await review(page, "queues");

  await link(page, name).click();
  const warning = page.getByRole("status").filter({ hasText: "Dead letters cannot be stored" });
  await expect(warning).toContainText("The queue keeps 1 record");
  await expect(page.locator(".stats dd")).toHaveText(["6", "3", "2", age, "1", "1", "–"]);
  await review(page, "queue");
  await cluster.createTopic("failed-jobs");
  await expect(stat(page, "Dead letters")).toHaveText("1");
  await expect(warning).toHaveCount(0);
  await expect(rows(page, "Partitions").locator("td")).toHaveText(["jobs", "0", "2", "5", "3", "2", age, "1", "1"]);
  await link(page, "Browse dead letters").click();
  await expect(column(page, "Records", 4)).toHaveText(["101"]);
  await page.goBack();

  await button(page, "Redrive").click();
  await submit(page);
  await expect(page.getByText("Sent back 1 dead letter.")).toBeVisible();
  await expect(stat(page, "Dead letters")).toHaveText("0");
  expect(await receive(1)).toMatchObject([{ offset: 1 }]);

  await link(page, "Settings").click();
  const limit = rows(page, "Settings").filter({ hasText: "share.delivery.count.limit" });
  await button(page, "Edit share.delivery.count.limit").click();
  await submit(page, { Value: "9" });
  await expect(limit).toContainText(/9\s*Queue/);
  await button(page, "Reset share.delivery.count.limit").click();
  await submit(page);
  await expect(limit).toContainText(/5\s*Default/);

  await cluster.call("PUT", `${url}/settings`, { "errors.deadletterqueue.topic.name": null });
  await cluster.call("POST", `${url}/reject`, { receipts: [receipts[5]] });
  await expect(page.getByRole("status").filter({ hasText: "Records were discarded" })).toBeVisible();
  await link(page, "Queues").first().click();
  await expect(rows(page, "Queues").locator("td").first()).toHaveText(`${name} Discarding`);
  await link(page, name).click();

  // The queue's page may poll once more before it closes.
  expectedFailures.push(404);
  await button(page, "Delete queue").click();
  await submit(page, { [`Type ${name} to confirm`]: name });
  await expect(page.getByText("No queues yet")).toBeVisible();
});
