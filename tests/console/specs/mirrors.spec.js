import { Cluster } from "../cluster.js";
import { button, column, expect, link, review, rows, stat, submit, test } from "../fixtures.js";

let source;
let standby;
test.beforeAll(async () => {
  source = await Cluster.start("--controllers=1", "--brokers=1");
  standby = await Cluster.start("--controllers=1", "--brokers=1");
});
test.afterAll(() => Promise.all([source?.stop(), standby?.stop()]));

const records = (count, partition = 0) => Array.from({ length: count }, () => ({ partition, value: "x" }));

test("a mirror shows its lag and its problems, and is paused and resumed @short", async ({ page }) => {
  await page.goto(`${standby.url}/console/`);
  await link(page, "Mirrors").click();
  await expect(page.getByText("No mirrors")).toBeVisible();
  await source.createTopic("orders", 2);
  await source.produce("orders", [...records(3), ...records(2, 1)]);
  for (const cluster of [source, standby]) await cluster.createTopic("taken");
  await source.createTopic("moved");
  await standby.cli(["mirror", "create", "old", "--source", source.bootstrapServers]);
  await expect(rows(page, "Mirrors").locator("td")).toHaveText([
    "old",
    source.bootstrapServers,
    "Mirroring",
    "0",
    /s$/,
    "2",
  ]);
  await review(page, "mirrors");

  await link(page, "old").click();
  await expect(column(page, "Partitions", 1)).toHaveText(["moved-0", "orders-0", "orders-1"]);
  await expect(column(page, "Partitions", 5)).toHaveText(["0", "3", "2"]);
  await expect(column(page, "Topics that are not copied", 1)).toHaveText(["taken"]);

  await standby.cli(["mirror", "promote", "old", "--topics=moved", "--quiet-period=100ms", "--yes"]);
  await source.produce("moved", records(4));
  await expect(page.getByText("The source has 4 records that will never be copied.")).toBeVisible();

  await button(page, "Pause").click();
  await submit(page);
  await expect(column(page, "Topics", 2)).toHaveText(["Promoted", "Paused"]);
  await expect(stat(page, "Lag in records")).toHaveText("Unknown");
  await source.produce("orders", records(5));
  await source.cli(["topic", "delete-records", "orders", "--partition=0", "--before=6"]);
  await button(page, "Resume").click();
  await submit(page);
  await expect(column(page, "Partitions", 2)).toHaveText(["Promoted", "Stopped", "Mirroring"]);
  await expect(page.getByRole("alert")).toContainText(/orders-0:.*accept-loss/);
  await review(page, "mirror");
});
