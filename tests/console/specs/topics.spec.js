import { Cluster } from "../cluster.js";
import { button, column, expect, field, fill, link, review, rows, stat, submit, test } from "../fixtures.js";

let cluster;
test.beforeAll(async () => {
  cluster = await Cluster.start();
});
test.afterAll(() => cluster.stop());

const values = (count, partition = 0) => Array.from({ length: count }, (_, i) => ({ partition, value: `v${i}` }));

test("a topic is created, configured, grown, emptied and deleted @short", async ({ page, expectedFailures }) => {
  await page.goto(`${cluster.url}/console/topics`);
  await expect(page.getByText("No topics yet")).toBeVisible();
  await review(page, "topics-empty");

  await button(page, "Create topic").click();
  await fill(page, { Name: "bad name", Partitions: "2", Settings: "retention.ms=3600000\n" });
  expectedFailures.push(422);
  await button(page, "Create").click();
  await expect(page.getByRole("alert")).toContainText("only ASCII letters");
  await review(page, "topic-create");
  await submit(page, { Name: "orders" });
  await expect(page).toHaveURL(/\/console\/topics\/orders\/records$/);
  await expect(page.getByText("No records here")).toBeVisible();
  await review(page, "records-empty");

  await link(page, "Settings").click();
  const retention = rows(page, "Settings").filter({ has: page.getByText("retention.ms", { exact: true }) });
  await expect(retention).toContainText(/3600000 1 h\s*Topic/);
  await button(page, "Edit retention.ms").click();
  await fill(page, { Value: "9223372036854775807" });
  await expect(button(page, "Save")).toBeDisabled();
  await submit(page, { "Type orders to confirm": "orders" });
  await expect(retention).toContainText("9223372036854775807");
  await review(page, "topic-settings");
  await page.getByLabel("Hide defaults").check();
  await expect(page.getByText("segment.bytes")).toHaveCount(0);
  await page.getByLabel("Hide defaults").uncheck();
  await button(page, "Reset retention.ms").click();
  await submit(page, { "Type orders to confirm": "orders" });
  await expect(retention).toContainText("Default");

  await button(page, "Add partitions").click();
  await submit(page, { "Total number of partitions": "3" });
  await cluster.produce("orders", [...values(10), ...values(4, 1)]);
  await link(page, "Partitions").click();
  await expect(column(page, "Partitions", 6)).toHaveText(["10", "4", "0"]);
  await expect(column(page, "Partitions", 4)).toHaveText(["3 of 3", "3 of 3", "3 of 3"]);
  await review(page, "topic-partitions");
  await button(page, "Explain partition 1").click();
  await expect(page.getByRole("dialog")).toContainText("orders-1 is led by broker");
  await button(page, "Close").click();

  await button(page, "Delete records").click();
  await fill(page, { Partition: "Partition 0", "Before offset": "7", "Type orders to confirm": "order" });
  await expect(page.getByRole("dialog")).toContainText("permanently deletes 7 records");
  await expect(button(page.getByRole("dialog"), "Delete records")).toBeDisabled();
  await review(page, "topic-delete-records");
  await submit(page, { "Type orders to confirm": "orders" });
  await expect(column(page, "Partitions", 5)).toHaveText(["7", "0", "0"]);
  await button(page, "Delete records").click();
  await submit(page, { "Type orders to confirm": "orders" });
  await expect(stat(page, "Records")).toHaveText("0");

  // The topic's page may poll once more before it closes.
  expectedFailures.push(404);
  await button(page, "Delete topic").click();
  await expect(button(page.getByRole("dialog"), "Delete topic")).toBeDisabled();
  await submit(page, { "Type orders to confirm": "orders" });
  await expect(page.getByText("No topics yet")).toBeVisible();
  await page.goto(`${cluster.url}/console/topics/orders`);
  await expect(page.getByText("Not found")).toBeVisible();
  await review(page, "topic-not-found");
});

test("the list is searched, sorted and paged through its URL, and shows sizes and rates", async ({ page }) => {
  const names = Array.from({ length: 55 }, (_, i) => `events-${i}`);
  await Promise.all(names.map((name) => cluster.createTopic(name, 1, { replicas: 1 })));
  await cluster.produce("events-7", values(30));
  await cluster.produce("events-8", values(5));
  await cluster.commit("readers", "events-7", [0]);

  await page.goto(`${cluster.url}/console/topics`);
  await expect(column(page, "Topics", 1)).toHaveText(names.slice(0, 50));
  await button(page, "Next").click();
  await page.reload();
  await expect(column(page, "Topics", 1)).toHaveText(names.slice(50));
  await button(page, "Records").click();
  await expect(rows(page, "Topics").nth(0)).toContainText(/events-7In sync1130[\d.]+ (B|KiB)/);
  await expect(rows(page, "Topics").nth(1)).toContainText("events-8");
  await expect(async () => {
    await cluster.produce("events-7", values(30));
    await expect(column(page, "Topics", 7).first()).toHaveText(/^[1-9][\d.]*\/s$/, { timeout: 500 });
  }).toPass();
  await review(page, "topics");

  await field(page, "Search topics").fill("OFFSETS");
  await expect(page.getByText("Nothing matches “OFFSETS”")).toBeVisible();
  await page.getByLabel("Show internal topics").check();
  await page.reload();
  await expect(column(page, "Topics", 1)).toContainText(["__consumer_offsets"]);
});

test("the console works by keyboard", async ({ page }) => {
  await page.goto(`${cluster.url}/console/topics`);
  await expect(button(page, "Create topic")).toBeVisible();
  await page.keyboard.press("Tab");
  await expect(link(page, "Skip to the content")).toBeFocused();
  await page.keyboard.press("Enter");
  await page.keyboard.press("Tab");
  await page.keyboard.press("Enter");
  await expect(field(page, "Name")).toBeFocused();
  await page.keyboard.press("Escape");
  await expect(button(page, "Create topic")).toBeFocused();
  await page.keyboard.press("Enter");
  await expect(field(page, "Name")).toBeFocused();
  await page.keyboard.type("typed");
  await page.keyboard.press("Enter");
  await expect(page.getByRole("heading", { name: "typed" })).toBeVisible();
  await page.goBack();
  await expect(field(page, "Search topics")).toBeVisible();
  await page.keyboard.press("/");
  await page.keyboard.type("typed");
  await expect(column(page, "Topics", 1)).toHaveText(["typed"]);
});

test("a dialog opens again before the browser has reported its closing", async ({ page }) => {
  await page.goto(`${cluster.url}/console/topics`);
  await button(page, "Create topic").click();
  await expect(field(page, "Name")).toBeFocused();
  await button(page, "Create topic").evaluate(async (/** @type {HTMLElement} */ opener) => {
    // These are the steps of Escape, with the click between its two events.
    const dialog = /** @type {HTMLDialogElement} */ (document.querySelector("dialog"));
    const closed = new Promise((resolve) => dialog.addEventListener("close", resolve));
    dialog.dispatchEvent(new Event("cancel"));
    dialog.close();
    await Promise.resolve();
    opener.click();
    await closed;
  });
  await expect(field(page, "Name")).toBeVisible();
});

test("browsers are sent from the root to the console, which remembers the theme", async ({ page }) => {
  expect(await cluster.call("GET", "/")).toEqual({});
  await page.goto(cluster.url);
  await expect(page).toHaveURL(`${cluster.url}/console/`);
  await button(page, "Switch the theme").click();
  await page.goto(`${cluster.url}/console/no/such/page`);
  await expect(page.getByRole("heading", { name: "Page not found" })).toBeVisible();
  await expect(page.locator("body")).toHaveCSS("background-color", "rgb(13, 17, 23)");
});

test("the browser rejects converting strings into markup @short", async ({ page, expectedFailures }) => {
  const response = await page.goto(`${cluster.url}/console/`);
  expect(response.headers()["content-security-policy"]).not.toContain("unsafe");
  expectedFailures.push(/requires 'TrustedHTML'/);
  const inject = () => {
    document.body.innerHTML = "<b>markup</b>";
  };
  await expect(page.evaluate(inject)).rejects.toThrow("TrustedHTML");
});

test("a cluster too large to list is searched by the broker", async ({ page }) => {
  for (const name of ["large-a", "large-b", "large-c"]) await cluster.createTopic(name, 1);
  // The real limit would need 20,000 partitions.
  await page.route("**/v1/summary/topics?*", (route) =>
    route.continue({ url: route.request().url().replace("max_partitions=20000", "max_partitions=1") }),
  );
  await page.goto(`${cluster.url}/console/topics?q=large`);
  await expect(page.getByText("leave out 2 more topics")).toBeVisible();
  await expect(link(page, "large-a")).toBeVisible();
  await page.getByLabel("Search topics").fill("large-c");
  await expect(link(page, "large-c")).toBeVisible();
  await expect(page.getByText("leave out")).toHaveCount(0);
});
