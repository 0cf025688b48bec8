import { Cluster } from "../cluster.js";
import { button, column, expect, link, review, stat, test } from "../fixtures.js";

let plain;
let tiered;
test.beforeAll(async () => {
  plain = await Cluster.start("--controllers=1", "--brokers=1");
  tiered = await Cluster.start("--controllers=1", "--brokers=1", "--tiered");
});
test.afterAll(() => Promise.all([plain?.stop(), tiered?.stop()]));

const records = (count, partition = 0) => Array.from({ length: count }, () => ({ partition, value: "x" }));

/** The page polls rarely, so the test refreshes it. */
function expectLags(page, lags) {
  return expect(async () => {
    await button(page, "Refresh").click();
    await expect(column(page, "Topics in the backup", 4)).toHaveText(lags, { timeout: 1000 });
  }).toPass({ timeout: 60_000 });
}

test("a cluster without a bucket names the setting", async ({ page, expectedFailures }) => {
  expectedFailures.push(409);
  await page.goto(`${plain.url}/console/`);
  await link(page, "Backup").click();
  await expect(page.getByText("This cluster has no bucket")).toBeVisible();
  await expect(page.getByText("remote.log.storage.url=")).toBeVisible();
  await review(page, "backup-empty");
});

test("the backup shows the upload lag of each topic @short", async ({ page, expectedFailures }) => {
  // The first backup may not be written yet.
  expectedFailures.push(409);
  await tiered.createTopic("history", 2, { settings: { "remote.storage.enable": "true" } });
  await tiered.createTopic("scratch");
  await tiered.produce("history", [...records(3), ...records(2, 1)]);
  await page.goto(`${tiered.url}/console/`);
  await link(page, "Backup").click();
  await expectLags(page, ["0", "–"]);
  await expect(column(page, "Topics in the backup", 2)).toHaveText(["Tiered", "Not backed up"]);

  await tiered.cli(["topic", "alter", "history", "--set=remote.log.copy.disable=true"]);
  await tiered.produce("history", [...records(4), ...records(3, 1)]);
  await expectLags(page, ["7", "–"]);
  await review(page, "backup");

  await link(page, "history").click();
  await expect(stat(page, "Local size")).toHaveText(/ B$/);
});
