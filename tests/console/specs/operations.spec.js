import { Cluster } from "../cluster.js";
import { button, column, expect, fill, link, review, rows, submit, test } from "../fixtures.js";

let cluster;
test.beforeAll(async () => {
  cluster = await Cluster.start();
});
test.afterAll(() => cluster.stop());

const open = (page, path) => page.goto(`${cluster.url}/console/${path}`);

test("a deleted topic is restored with its consumers, although its name was reused @short", async ({ page }) => {
  await cluster.createTopic("orders");
  await cluster.produce("orders", [{ key: "first" }]);
  await cluster.commit("billing", "orders", [1]);
  await cluster.cli(["topic", "delete", "orders"]);
  await cluster.createTopic("orders", 2);
  await open(page, "topics");
  await expect(link(page, "orders")).toBeVisible();
  await expect(rows(page, "Recently deleted")).toHaveCount(1);
  await review(page, "deleted-topics");
  await button(page, "Restore orders").click();
  await page.getByRole("dialog").getByRole("textbox").fill("orders");
  await submit(page);
  await button(page, "Purge orders").click();
  await page.getByRole("dialog").getByRole("textbox").fill("orders");
  await submit(page);
  await expect(rows(page, "Recently deleted")).toHaveCount(0);
  await link(page, "orders").click();
  await expect(column(page, "Records", 4)).toHaveText(["first"]);
  await link(page, "Consumers").click();
  await expect(column(page, "Consumer groups", 1)).toHaveText(["billing"]);
  await review(page, "topic-consumers");
});

test("a record is produced with a schema, and its fields become columns @short", async ({ page }) => {
  await cluster.createTopic("trips");
  await cluster.produce("trips", [{ value: '{"x":{"id":1},"stops":["a",{"b":1.50}]}' }]);
  const fields = [
    { name: "id", type: "long" },
    { name: "stops", type: { type: "array", items: "string" } },
  ];
  await cluster.call("POST", "/subjects/trips-value/versions", {
    schema: JSON.stringify({ type: "record", name: "Trip", fields }),
  });
  await open(page, "topics/trips/records?start=oldest");
  await button(page, "Produce").click();
  await page.getByLabel("Value format").getByText("Schema").click();
  await fill(page, { Value: '{"id": 9007199254740993, "stops": ["Oslo", "<b>Bern"]}' });
  await review(page, "produce-with-schema");
  await submit(page);
  await button(page, "Columns").click();
  await submit(page, { "JSON fields": "id\nstops.1" });
  await expect(column(page, "Records", 5)).toHaveText(["–", "9007199254740993"]);
  await expect(column(page, "Records", 6)).toHaveText(['{"b":1.50}', "<b>Bern"]);
  await review(page, "record-columns");
  await link(page, "1").click();
  await expect(page.getByText(/Avro, id \d+/)).toBeVisible();
});

test("the activity page shows the hot topic and a rejected request @short", async ({ page }) => {
  await cluster.createTopic("hot");
  await fetch(`${cluster.url}/topics/missing`);
  await open(page, "activity");
  await expect(async () => {
    await cluster.produce("hot", [{ value: "x".repeat(50_000) }]);
    await expect(column(page, "Busiest topics", 1).first()).toHaveText("hot", { timeout: 3000 });
  }).toPass();
  await expect(rows(page, "Slow or rejected requests").filter({ hasText: "GET /topics/missing" })).toContainText(
    "UNKNOWN_TOPIC",
  );
  await review(page, "activity");
});
