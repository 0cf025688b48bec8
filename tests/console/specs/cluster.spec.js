import { Cluster } from "../cluster.js";
import { button, column, expect, field, link, review, rows, stat, submit, test } from "../fixtures.js";

let cluster;
test.beforeAll(async () => {
  cluster = await Cluster.start();
  await cluster.createTopic("orders", 12);
});
test.afterAll(() => cluster.stop());

const node = (page, name) => page.getByRole("region", { name: "Nodes" }).getByRole("link", { name });

async function restart(name) {
  await cluster.cli(["dev", "start", name]);
  await cluster.cli(["health", "--wait", "120s"]);
}

test("the overview shows throughput, a failover, and the command that ends it @short", async ({ page, context }) => {
  await context.grantPermissions(["clipboard-read", "clipboard-write"]);
  await page.goto(`${cluster.url}/console/`);
  await expect(page.getByRole("heading", { name: "Healthy" })).toBeVisible();
  await expect(node(page, "Broker 3")).toContainText("Leads 4 partitions · 12 of 12 in sync");
  await expect(async () => {
    await cluster.produce("orders", Array(100).fill({ value: "a record" }));
    await expect(page.getByRole("region", { name: "Records" })).toContainText(/Produced [1-9]/, { timeout: 500 });
  }).toPass({ intervals: [0] });
  await review(page, "overview");

  await cluster.cli(["dev", "kill", "broker-3"]);
  await expect(node(page, "Broker 3")).toContainText(/Out of service.*Leads 0 partitions/);
  await expect(page.locator(".node .cell.leader")).toHaveCount(12);
  await expect(page.getByRole("heading", { name: "Degraded" })).toBeVisible();
  await expect(page.getByText("Its process has ended")).toBeVisible();
  await review(page, "overview-degraded");
  await button(page, "Copy the command").first().click();
  const command = await page.evaluate(() => navigator.clipboard.readText());
  expect(command).toBe("trimaran dev start broker-3");
  await restart("broker-3");
  await expect(page.getByRole("heading", { name: "Healthy" })).toBeVisible();
});

test("the page survives the loss of its own broker, and links to the others", async ({ page, expectedFailures }) => {
  expectedFailures.push(/net::ERR_/, 503);
  await page.goto(`${cluster.url}/console/topics/orders/records?start=live`);
  await expect(page.getByText("Waiting for records")).toBeVisible();
  await cluster.cli(["dev", "kill", "broker-1"]);
  await expect(page.getByRole("alert")).toContainText("does not respond");
  await expect(link(page, "Open on broker 2")).toHaveAttribute(
    "href",
    /:\d+\/console\/topics\/orders\/records\?start=live$/,
  );
  await review(page, "broker-lost");
  await restart("broker-1");
  await cluster.produce("orders", [{ key: "afterwards" }]);
  await expect(column(page, "Records", 4)).toHaveText(["afterwards"]);
  await expect(page.getByRole("alert")).toHaveCount(0);
});

test("brokers show their disks, and their settings can be changed", async ({ page }) => {
  await page.goto(`${cluster.url}/console/brokers`);
  await expect(column(page, "Brokers", 8)).toHaveText(Array(3).fill(/free of/));
  await review(page, "brokers");
  await link(page, "Broker 2").click();
  await expect(page.getByText("Broker 2 is in service")).toBeVisible();
  await expect(rows(page, "Log directories")).toContainText([/broker-212/]);
  await field(page, "Search settings").fill("cleaner.io");
  await button(page, "Edit log.cleaner.io.max.bytes.per.second").click();
  await submit(page, { Value: "1000000" });
  await expect(rows(page, "Settings").filter({ hasText: "per.second" })).toContainText(/1000000\s*Broker/);
  await review(page, "broker");
});

test("the quorum shows each voter's lag, and the metadata log is live", async ({ page }) => {
  await page.goto(`${cluster.url}/console/quorum`);
  await expect(column(page, "Voters", 5)).toHaveText(["0", "0", "0"]);
  const leader = (await cluster.call("GET", "/v1/quorum")).leader_id;
  await expect(stat(page, "Leader")).toHaveText(`Controller ${leader}`);
  const follower = (leader % 3) + 1;
  await cluster.cli(["dev", "kill", `controller-${follower}`]);
  await cluster.createTopic("while-down");
  await expect(column(page, "Voters", 2).nth(follower - 1)).toHaveText("Unreachable");
  await expect(column(page, "Voters", 5).nth(follower - 1)).toHaveText(/^[1-9]/);
  await review(page, "quorum");
  await restart(`controller-${follower}`);

  await link(page, "Metadata log").click();
  await expect(column(page, "Metadata log", 4)).toContainText(["while-down-0"]);
  await review(page, "metadata-log");
  await button(page, "Pause").click();
  await cluster.createTopic("while-paused");
  await field(page, "Search these records").fill("while-paused");
  await expect(page.getByText("Nothing matches")).toBeVisible();
  await button(page, "Resume").click();
  await expect(column(page, "Metadata log", 3)).toContainText(["Partition", "Topic"]);
});

test("a reassignment shows its progress and is cancelled", async ({ page }) => {
  const throttle = `${cluster.v3}/broker-configs/follower.replication.throttled.rate`;
  await cluster.call("PUT", throttle, { value: "102400" });
  await cluster.createTopic("moving", 1, { replicas: 1 });
  await cluster.cli(["produce", "moving"], `"${"x".repeat(1000)}"\n`.repeat(20_000));
  const replicas = async () => (await cluster.call("GET", "/v1/topics/moving")).partitions[0].replicas;
  const [from] = await replicas();

  await page.goto(`${cluster.url}/console/topics/moving`);
  await button(page, "Move partition 0").click();
  await submit(page, { Brokers: String((from % 3) + 1) });
  await expect(rows(page, "Partitions")).toContainText(["(adding)"]);
  await link(page, "Reassignments").click();
  await expect(column(page, "Reassignments", 4)).toHaveText([/ of 19\.\d MiB$/]);
  await review(page, "reassignments");
  await button(page, "Explain moving-0").click();
  await expect(page.getByRole("dialog").locator(".explanation")).toContainText("moving-0");
  await page.keyboard.press("Escape");
  await button(page, "Cancel moving-0").click();
  await submit(page);
  await expect(page.getByText("No partition is moving")).toBeVisible();
  expect(await replicas()).toEqual([from]);
  await cluster.call("DELETE", throttle);
});

test("a rebalance plan is reviewed and executed", async ({ page }) => {
  await cluster.cli(["dev", "add-broker"]);
  await cluster.cli(["health", "--wait", "120s"]);
  await page.goto(`${cluster.url}/console/rebalance`);
  await expect(column(page, "Load after the plan", 2).nth(3)).toHaveText(/^0 → [1-9]/);
  const planned = (await column(page, "Load after the plan", 2).nth(3).textContent()).split(" ").at(-1);
  await review(page, "rebalance");
  await button(page, "Execute plan").click();
  await submit(page);
  await expect(page.getByText("No partition is moving")).toBeVisible();
  await link(page, "Brokers").click();
  await expect(column(page, "Brokers", 6).nth(3)).toHaveText(planned);

  const moving = async () => (await cluster.call("GET", `${cluster.v3}/topics/-/partitions/-/reassignment`)).data;
  await expect.poll(moving).toEqual([]);
  await link(page, "Rebalance").click();
  await field(page, "Goal").selectOption({ label: "Empty broker 4" });
  await expect(column(page, "Load after the plan", 2).nth(3)).toHaveText(`${planned} → 0`);
});
