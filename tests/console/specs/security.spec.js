import { Cluster } from "../cluster.js";
import { button, column, expect, field, fill, link, review, rows, submit, test } from "../fixtures.js";

let cluster;
test.beforeAll(async () => {
  cluster = await Cluster.start("--secure");
  await cluster.createTopic("orders");
  await cluster.createTopic("salaries");
  await cluster.produce("orders", [{ key: "first" }]);
  await cluster.commit("billing", "orders", [0]);
});
test.afterAll(() => cluster.stop());

// The console learns from its first request that it needs a login.
test.beforeEach(({ expectedFailures }) => expectedFailures.push(401));

async function logIn(page, user, password) {
  await field(page, "User").fill(user);
  await field(page, "Password").fill(password);
  await button(page, "Log in").click();
}

async function openAsAdmin(page, path) {
  await page.goto(`${cluster.url}/console/${path}`);
  await logIn(page, "admin", cluster.password);
  await expect(button(page, "Log out")).toBeVisible();
}

test("a login leads to the requested page, and lasts until the logout @short", async ({ page }) => {
  await page.goto(`${cluster.url}/console/topics/orders/records`);
  await logIn(page, "admin", "wrong");
  await expect(page.getByRole("alert")).toContainText("Authentication failed");
  await review(page, "login");
  await logIn(page, "admin", cluster.password);
  await expect(column(page, "Records", 4)).toHaveText(["first"]);
  await page.reload();
  await expect(column(page, "Records", 4)).toHaveText(["first"]);
  await button(page, "Log out").click();
  await expect(button(page, "Log in")).toBeVisible();
  expect(await page.evaluate(() => sessionStorage.length + localStorage.length)).toBe(0);
});

test("every page loads over TLS for an administrator @short", async ({ page }) => {
  await openAsAdmin(page, "");
  for (const [path, text] of [
    ["", "Healthy"],
    ["topics", "salaries"],
    ["topics/orders", "3 of 3"],
    ["topics/orders/settings", "cleanup.policy"],
    ["groups", "billing"],
    ["groups/billing", "Committed offset"],
    ["queues", "No queues yet"],
    ["schemas", "No schemas yet"],
    ["brokers", "free of"],
    ["brokers/2", "advertised.listeners"],
    ["reassignments", "No partition is moving"],
    ["rebalance", "Preferred leaders"],
    ["quorum", "Follower"],
    ["metadata-log", "__consumer_offsets"],
  ]) {
    await page.goto(`${cluster.url}/console/${path}`);
    await expect(page.getByRole("main")).toContainText(text);
    await expect(page.locator("[aria-busy=true]")).toHaveCount(0);
  }
});

test("a new user can do only what the ACLs allow, and is logged out when deleted", async ({
  page,
  expectedFailures,
}) => {
  await openAsAdmin(page, "users");
  await button(page, "Create user").click();
  await fill(page, { Name: "admin", Password: "first password", "Repeat the password": "first password" });
  await button(page, "Create").click();
  await expect(page.getByRole("alert")).toContainText("already exists");
  await submit(page, { Name: "zoë" });
  await button(page, "Change password of zoë").click();
  await submit(page, { Password: "pässword: two", "Repeat the password": "pässword: two" });
  await expect(column(page, "Users", 1)).toHaveText(["admin", "zoë"]);
  await review(page, "users");

  await link(page.getByRole("navigation"), "ACLs").click();
  for (const operation of ["Read", "Write"]) {
    await button(page, "Create ACL").click();
    await fill(page, { Principal: "zoë", Operation: operation, "Resource name": "ord", Pattern: "Prefixed" });
    if (operation === "Read") await review(page, "acl-create");
    await submit(page);
  }
  await expect(rows(page, "ACLs")).toHaveCount(2);
  await review(page, "acls");
  await button(page, "Delete: Allow Write on topic prefix ord for User:zoë from any host").click();
  await submit(page);
  await expect(column(page, "ACLs", 3)).toHaveText(["Read"]);

  expectedFailures.push(403, /net::ERR_/);
  await button(page, "Log out").click();
  await logIn(page, "zoë", "pässword: two");
  await expect(page.getByText("You do not have permission")).toBeVisible();
  await link(page, "Overview").click();
  await expect(link(page, "Go to your topics")).toBeVisible();
  await review(page, "forbidden");
  await link(page, "Go to your topics").click();
  await expect(column(page, "Topics", 1)).toHaveText(["orders"]);
  await link(page, "orders").click();
  await expect(column(page, "Records", 4)).toHaveText(["first"]);
  await button(page, "Produce").click();
  await fill(page, { Value: "1" });
  await button(page.getByRole("dialog"), "Produce").click();
  await expect(page.getByRole("dialog").getByRole("alert")).toContainText(/write/i);
  expect(await cluster.records("orders")).toHaveLength(1);

  const adminPage = await page.context().newPage();
  await openAsAdmin(adminPage, "users");
  await button(adminPage, "Delete zoë").click();
  await submit(adminPage, { "Type zoë to confirm": "zoë" });
  await expect(column(adminPage, "Users", 1)).toHaveText(["admin"]);
  await expect(page.getByText("Your credentials are no longer valid")).toBeVisible();
});

test("an ACL on subjects decides which ones a user sees", async ({ page, expectedFailures }) => {
  for (const subject of ["orders-value", "salaries-value"])
    await cluster.call("POST", `/subjects/${subject}/versions`, { schema: '"string"' });
  await cluster.call("PUT", "/v1/users/analyst", { password: "analyst password" });
  await openAsAdmin(page, "acls?q=analyst");
  await button(page, "Create ACL").click();
  await submit(page, { Principal: "analyst", "Resource type": "Subject", "Resource name": "orders-value" });
  await expect(column(page, "ACLs", 4)).toHaveText(["Subject"]);

  expectedFailures.push(403, /net::ERR_/);
  await button(page, "Log out").click();
  await logIn(page, "analyst", "analyst password");
  await link(page, "Schemas").click();
  await expect(column(page, "Subjects", 1)).toHaveText(["orders-value"]);
  await link(page, "orders-value").click();
  await expect(page.getByRole("region", { name: "Schema" }).locator("pre")).toHaveText('"string"');
  await page.goto(`${cluster.url}/console/schemas/salaries-value`);
  await expect(page.getByText("You do not have permission")).toBeVisible();
});

test("quotas are set, changed and deleted", async ({ page }) => {
  await openAsAdmin(page, "quotas");
  await expect(page.getByText("No quotas yet")).toBeVisible();
  await button(page, "Set quota").click();
  await submit(page, { User: "loader", "Produce (bytes per second)": "1048576" });
  await button(page, "Set quota").click();
  await submit(page, { "Applies to": "IP address", "IP address": "192.0.2.1", "New connections (per second)": "5" });
  await button(page, "Edit User loader").click();
  await submit(page, { "Produce (bytes per second)": "", "Consume (bytes per second)": "2048" });
  await expect(rows(page, "Quotas").filter({ hasText: "loader" })).toContainText("User loader–2 KiB/s––");
  await review(page, "quotas");
  await button(page, "Delete IP address 192.0.2.1").click();
  await submit(page);
  await expect(rows(page, "Quotas")).toHaveCount(1);
  expect((await cluster.call("GET", "/v1/quotas")).quotas).toEqual([
    { entity: [{ entity_type: "user", entity_name: "loader" }], values: { consumer_byte_rate: 2048 } },
  ]);
});

test("a topic lists the ACLs that apply to it", async ({ page }) => {
  await cluster.createTopic("shop.carts");
  const [{ cluster_id }] = (await cluster.call("GET", "/v3/clusters")).data;
  for (const resource_name of ["shop.", "hr."]) {
    await cluster.call("POST", `/v3/clusters/${cluster_id}/acls`, {
      resource_type: "TOPIC",
      resource_name,
      pattern_type: "PREFIXED",
      principal: "User:ann",
      host: "*",
      operation: "READ",
      permission: "ALLOW",
    });
  }
  await openAsAdmin(page, "topics/shop.carts/acls");
  await expect(column(page, "ACLs", 5)).toHaveText(["shop. Prefix"]);
  await review(page, "topic-acls");
});
