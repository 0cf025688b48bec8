import { Cluster, stop } from "../cluster.js";
import { button, column, expect, link, review, rows, stat, submit, test } from "../fixtures.js";

let source;
let standby;
test.beforeEach(async () => {
  source = await Cluster.start("--controllers=1", "--brokers=1");
  standby = await Cluster.start("--controllers=1", "--brokers=1");
});
test.afterEach(async ({ page }) => {
  // An open page keeps polling, and would log an error for each request that it sends to a stopped node.
  await page.close();
  await Promise.all([source?.stop(), standby?.stop()]);
});

const TIME = /^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d$/;
const card = (page, name) => page.locator(`section[aria-label="${name}"]`);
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
    "Lossy",
    "2",
  ]);
  await review(page, "mirrors");

  await link(page, "old").click();
  await expect(column(page, "Partitions", 1)).toHaveText(["moved-0", "orders-0", "orders-1"]);
  await expect(column(page, "Partitions", 5)).toHaveText(["0", "3", "2"]);
  await expect(column(page, "Topics that are not copied", 1)).toHaveText(["taken"]);
  await expect(card(page, "Failover")).toContainText(/You can fail over, with losses.*not copied: 1/);
  await expect(card(page, "Not copied")).toContainText("ACLs");
  await expect(stat(page, "Last consistent cut")).toHaveCount(0);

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

test("a standby shows what a failover would lose, its conflicts and its purged records", async ({ page }) => {
  await source.createTopic("orders");
  await source.produce("orders", records(5));
  await source.commit("billing", "orders", [2]);
  await standby.cli(["mirror", "create", "recovery", "--source", source.bootstrapServers, "--standby"]);
  await page.goto(`${standby.url}/console/`);
  await link(page, "Mirrors").click();
  await expect(column(page, "Mirrors", 1)).toHaveText(["recovery Standby"]);
  await expect(column(page, "Mirrors", 6)).toHaveText(["Ready"]);

  await link(page, "recovery").click();
  await expect(page.locator(".page-title .badge")).toHaveText(["Mirroring", "Standby"]);
  await expect(card(page, "Failover")).toContainText("You can fail over now.");
  await expect(stat(page, "Records known to be missing")).toHaveText("0");
  await expect(stat(page, "Complete until")).toHaveText(TIME);
  await expect(stat(page, "Last consistent cut")).toHaveText(TIME);

  await standby.cli(["mirror", "pause", "recovery"]);
  await expect(card(page, "Failover")).toContainText(/You can fail over, with losses.*Paused partitions: 1/);
  await expect(stat(page, "Lag in records")).toHaveText("Unknown");
  await source.produce("orders", records(5));
  await source.commit("billing", "orders", [8]);
  await source.cli(["topic", "delete-records", "orders", "--partition=0", "--before=8"]);
  await standby.cli(["mirror", "resume", "recovery"]);
  await expect(page.getByText("The mirror skipped 3 records")).toBeVisible();
  await expect(column(page, "Topics", 5)).toHaveText(["3"]);
  await expect(column(page, "Partitions", 7)).toHaveText(["3"]);
  await expect(column(page, "Partitions", 5)).toHaveText(["10"]);

  const rehearsal = standby.spawn(["consume", "orders", "--group=billing", "--follow"]);
  try {
    await expect(rows(page, "Offset conflicts").locator("td")).toHaveText(["billing", "orders-0", "10", "8", "Yes"]);
    await review(page, "standby");
  } finally {
    await stop(rehearsal);
  }
  await expect(card(page, "Offset conflicts")).toHaveCount(0);

  await standby.cli(["mirror", "failover", "recovery", "--yes"]);
  await expect(column(page, "Topics", 2)).toHaveText(["Failed over"]);
  await expect(card(page, "Failover")).toHaveCount(0);
  await link(page, "Mirrors").first().click();
  await expect(column(page, "Mirrors", 6)).toHaveText(["–"]);
});
