import { Cluster } from "../cluster.js";
import { button, column, download, expect, field, fill, link, review, rows, stat, submit, test } from "../fixtures.js";

const ID = { name: "id", type: "long" };
const CITY = { name: "city", type: "string" };

let cluster;
test.beforeAll(async () => {
  cluster = await Cluster.start();
});
test.afterAll(() => cluster.stop());

const avro = (name, ...fields) => JSON.stringify({ type: "record", name, fields });
const register = (subject, schema, schemaType = "AVRO") =>
  cluster.call("POST", `/subjects/${encodeURIComponent(subject)}/versions`, { schema, schemaType });
const open = (page, path) => page.goto(`${cluster.url}/console/${path}`);
const region = (page, name) => page.getByRole("region", { name, exact: true });

/** Returns a payload with the prefix of the wire format. */
function framed(id, ...parts) {
  const prefix = Buffer.alloc(5);
  prefix.writeInt32BE(id, 1);
  return Buffer.concat([prefix, ...parts.map((part) => Buffer.from(part))]);
}

test("a new version is checked, registered and compared with the previous one @short", async ({
  page,
  expectedFailures,
}) => {
  await open(page, "schemas");
  await button(page, "Register schema").click();
  await submit(page, { Subject: "shop/orders-value", Schema: avro("Order", ID) });
  await expect(stat(page, "Format")).toHaveText("Avro");
  await expect(region(page, "Schema")).toContainText('"name": "Order"');
  await review(page, "subject");

  await button(page, "New version").click();
  await expect(field(page, "Schema")).toHaveValue(/\n {2}"name": "Order",\n/);
  await fill(page, { Schema: avro("Order", ID, CITY) });
  await button(page, "Check compatibility").click();
  await expect(page.getByRole("alert")).toContainText(/city.*READER_FIELD_MISSING_DEFAULT_VALUE/);
  await review(page, "schema-check");
  expectedFailures.push(409);
  await button(page, "Register").click();
  await expect(page.getByRole("alert").filter({ hasNotText: "would be rejected" })).toContainText("city");

  await fill(page, { Schema: avro("Order", ID, { ...CITY, default: "" }) });
  await button(page, "Check compatibility").click();
  await expect(page.getByText("The schema is compatible.")).toBeVisible();
  await submit(page);
  await expect(stat(page, "Versions")).toHaveText("2");

  await field(page, "Compare with").selectOption("1");
  await page.reload();
  await expect(region(page, "Differences")).toContainText("From version 1 to version 2: 5 lines added, 0 removed.");
  await expect(region(page, "Differences").locator("ins").nth(2)).toHaveText('+ "name": "city",');
  await review(page, "subject-diff");

  await link(page.getByRole("main"), "Schemas").click();
  await expect(rows(page, "Subjects").filter({ hasText: "shop/orders-value" })).toContainText("Avro2");
  await review(page, "subjects");
});

test("a reference links to the version that it names", async ({ page }) => {
  await register("address", 'syntax = "proto3"; message Address { string city = 1; }', "PROTOBUF");
  await open(page, "schemas");
  await button(page, "Register schema").click();
  const schema = 'syntax = "proto3"; import "address.proto"; message Customer { Address address = 1; }';
  await fill(page, { Subject: "customer", Format: "Protobuf", Schema: schema, References: "address" });
  await button(page, "Register").click();
  await expect(page.getByRole("alert")).toContainText("is not NAME=SUBJECT:VERSION");
  await submit(page, { References: "address.proto=address:1" });
  await link(region(page, "References"), "address, version 1").click();
  await expect(region(page, "Schema")).toContainText("string city = 1;");
});

test("a subject's level overrides the default until it is removed", async ({ page }) => {
  await register("levels", '"int"');
  await open(page, "schemas/levels");
  await button(page, "Set compatibility").click();
  await submit(page, { Level: "Full transitive" });
  await expect(stat(page, "Compatibility")).toHaveText("Full transitive");
  expect(await cluster.call("GET", "/config/levels")).toEqual({ compatibilityLevel: "FULL_TRANSITIVE" });

  await open(page, "schemas");
  await button(page, "Default compatibility: Backward").click();
  await submit(page, { Level: "Backward transitive" });
  await link(page, "levels").click();
  await expect(stat(page, "Compatibility")).toHaveText("Full transitive");
  await button(page, "Set compatibility").click();
  await submit(page, { Level: "Default" });
  await expect(stat(page, "Compatibility")).toHaveText("Backward transitive");
});

test("versions and subjects are deleted softly, and then permanently", async ({ page, expectedFailures }) => {
  // A poll may still ask for what has just been deleted.
  expectedFailures.push(404);
  const confirmation = { "Type obsolete to confirm": "obsolete" };
  const versions = field(page, "Version").locator("option");
  for (const schema of ['"int"', '"long"']) await register("obsolete", schema);
  await open(page, "schemas/obsolete");
  await button(page, "Delete version").click();
  await submit(page);
  await expect(versions).toHaveText(["Version 2 (deleted)", "Version 1"]);
  await button(page, "Delete version permanently").click();
  await submit(page, confirmation);
  await expect(versions).toHaveText(["Version 1"]);

  await button(page, "Delete subject").click();
  await submit(page, confirmation);
  await field(page, "Search subjects").fill("obsolete");
  await expect(page.getByText("Nothing matches")).toBeVisible();
  await field(page, "Show deleted subjects").check();
  await link(page, "obsolete").click();
  await button(page, "Delete subject permanently").click();
  await submit(page, confirmation);
  expect(await cluster.call("GET", "/subjects?deleted=true")).not.toContain("obsolete");
});

test("records of all formats are listed and searched decoded, and keep their bytes", async ({ page }) => {
  const ids = [
    await register("visit-avro", avro("Visit", CITY)),
    await register("visit-protobuf", 'syntax = "proto3"; message Visit { string city = 1; }', "PROTOBUF"),
    await register("visit-json", '{"type":"object"}', "JSON"),
  ].map(({ id }) => id);
  const values = [
    framed(ids[0], [8], "Oslo"),
    framed(ids[1], [0, 10, 4], "Lima"),
    framed(ids[2], '{"city":"Oslo"}'),
    framed(0x7fffffff, "A"),
  ];
  await cluster.createTopic("visits");
  await cluster.produce(
    "visits",
    values.map((value) => ({ value })),
  );
  await open(page, "topics/visits/records?start=oldest");
  const decoded = ["Oslo", "Lima", "Oslo"].map((city) => JSON.stringify({ city }));
  await expect(column(page, "Records", 5)).toHaveText([...decoded, "00 7f ff ff ff 41"]);

  await open(page, "topics/visits/records?start=oldest&filter=value.city%3DOslo");
  await expect(column(page, "Records", 2)).toHaveText(["0", "2"]);
  await link(rows(page, "Records"), "0").click();
  const value = region(page, "Value");
  await expect(value).toContainText(`Avro, id ${ids[0]}`);
  await expect(value.locator("pre")).toHaveText('{ "city": "Oslo" }');
  await review(page, "record-decoded");
  await button(value, "Hex").click();
  await expect(value.locator("pre")).toContainText("08 4f 73 6c 6f");
  expect(await download(page, button(value, "Download the bytes"))).toEqual(values[0]);
});

test("decimals, dates and timestamps are shown, searched and produced as text", async ({ page }) => {
  const logical = (name, type, logicalType, rest) => ({ name, type: { type, logicalType, ...rest } });
  const fields = [
    logical("price", "bytes", "decimal", { precision: 9, scale: 2 }),
    logical("day", "int", "date"),
    logical("at", "long", "timestamp-millis"),
  ];
  const { id } = await register("sales-value", avro("Sale", ...fields));
  await cluster.createTopic("sales");
  // The unscaled prices are 1234 and -5, the days 1 and -1, and the milliseconds 1000 and -1.
  await cluster.produce("sales", [
    { value: framed(id, [4, 0x04, 0xd2], [2], [0xd0, 0x0f]) },
    { value: framed(id, [2, 0xfb], [1], [1]) },
  ]);
  const shown = [
    { price: "12.34", day: "1970-01-02", at: "1970-01-01T00:00:01.000Z" },
    { price: "-0.05", day: "1969-12-31", at: "1969-12-31T23:59:59.999Z" },
  ].map((sale) => JSON.stringify(sale));
  await open(page, "topics/sales/records?start=oldest");
  await expect(column(page, "Records", 5)).toHaveText(shown);
  await open(page, "topics/sales/records?start=oldest&filter=value.price%3D-0.05");
  await expect(column(page, "Records", 5)).toHaveText([shown[1]]);
  await link(rows(page, "Records"), "1").click();
  await expect(region(page, "Value").locator("pre")).toContainText('"price": "-0.05"');

  await open(page, "topics/sales/records?start=oldest");
  await button(page, "Produce").click();
  await page.getByLabel("Value format").getByText("Schema").click();
  await fill(page, { Value: shown[0].replace("12.34", "12.345") });
  await page.getByRole("dialog").locator("[type=submit]").click();
  await expect(page.getByRole("alert")).toContainText(/price.*2 decimal places/);
  await submit(page, { Value: shown[0] });
  const [first, , produced] = await cluster.records("sales");
  expect(produced.value).toEqual(first.value);
});

test("a diff keeps the common lines, and treats a very large change as a replacement", async ({ page }) => {
  await open(page, "schemas");
  const diff = (...lists) =>
    page.evaluate(async (lists) => {
      const { diffLines } = await import("/console/assets/core/diff.js");
      const signs = { same: " ", removed: "-", added: "+" };
      return diffLines(...lists.map((lines) => lines.join("\n"))).map(({ kind, text }) => signs[kind] + text);
    }, lists);
  expect(await diff([..."abcde"], [..."axcey"])).toEqual([" a", "-b", "+x", " c", "-d", " e", "+y"]);
  expect(await diff([..."aa"], [..."aaa"])).toEqual([" a", " a", "+a"]);
  const numbers = Array.from({ length: 3000 }, (_, i) => String(i));
  const large = await diff(["top", ...numbers, "old"], ["top", "new", ...numbers]);
  expect(large.filter((line) => line.startsWith(" "))).toEqual([" top"]);
  expect(large).toHaveLength(6003);
});
