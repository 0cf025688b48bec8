import { Cluster } from "../cluster.js";
import { button, expect, fill, review, submit, test } from "../fixtures.js";

const DAY_MS = 86_400_000;

let cluster;
test.beforeAll(async () => {
  cluster = await Cluster.start("--controllers=1", "--brokers=1", "--tiered");
});
test.afterAll(() => cluster.stop());

/** Creates a topic with one record of 1,000 bytes for each age in days, and opens its settings. */
async function openSettings(page, topic, settings, ages) {
  await cluster.createTopic(topic, 1, { settings });
  for (const age of ages) {
    const timestamp = new Date(Date.now() - age * DAY_MS).toISOString();
    await cluster.produce(topic, [{ key: timestamp, value: "x".repeat(1000), timestamp }]);
  }
  await page.goto(`${cluster.url}/console/topics/${topic}/settings`);
}

test("a retention time that deletes more than half of a topic shows a warning", async ({ page }) => {
  await openSettings(page, "orders", { "retention.ms": "-1" }, [30, 20, 10, 1]);
  await button(page, "Reset retention.ms").click();
  await expect(page.getByRole("dialog")).toContainText("7 d permanently deletes about 3 of 4 records");
  await button(page, "Cancel").click();

  await button(page, "Edit retention.ms").click();
  await fill(page, { Value: "365" });
  await expect(page.getByRole("dialog")).toContainText("365 ms permanently deletes about 4 of 4 records");
  await expect(button(page, "Save and delete records")).toBeDisabled();
  await review(page, "topic-retention-warning");
  await fill(page, { Value: String(15 * DAY_MS), "Type orders to confirm": "orders" });
  await expect(button(page, "Save")).toBeEnabled();
  await submit(page, { Value: "365" });
});

test("adding the delete policy to a compacted topic shows a warning", async ({ page }) => {
  await openSettings(page, "prices", { "cleanup.policy": "compact" }, [30, 20, 1]);
  await button(page, "Edit cleanup.policy").click();
  await fill(page, { Value: "compact,delete" });
  await expect(page.getByRole("dialog")).toContainText("about 2 of 3 records");
});

test("the size of a tiered topic includes the bucket", async ({ page }) => {
  await openSettings(page, "history", { "remote.storage.enable": "true" }, [1, 1, 1, 1]);
  // The response is enlarged, so that only the size in the bucket exceeds the limit.
  let backup;
  await expect(async () => {
    backup = await cluster.call("GET", "/v1/backup?topic=history");
    expect(backup.topics[0].partitions[0].end_offset).toBe(4);
  }).toPass({ timeout: 60_000 });
  backup.topics[0].partitions[0].bytes *= 1000;
  await page.route("**/v1/backup?topic=history", (route) => route.fulfill({ json: backup }));
  await button(page, "Edit retention.bytes").click();
  await fill(page, { Value: "102400" });
  await expect(page.getByRole("dialog")).toContainText("100 KiB per partition permanently deletes about 3 of 4");
});

test("a failed estimate does not prevent the change", async ({ page, expectedFailures }) => {
  await openSettings(page, "events", {}, [1]);
  expectedFailures.push(503);
  await page.route("**/offsets?timestamp=*", (route) => route.fulfill({ status: 503, json: {} }));
  await button(page, "Edit retention.ms").click();
  await fill(page, { Value: "365" });
  await expect(page.getByRole("dialog")).toContainText("Could not estimate");
  await submit(page, { "Type events to confirm": "events" });
});
