import { once } from "node:events";
import { connect } from "node:net";
import { Cluster } from "../cluster.js";
import { expect, link, review, rows, stat, test } from "../fixtures.js";

let cluster;
test.beforeAll(async () => {
  cluster = await Cluster.start();
});
test.afterAll(() => cluster.stop());

const CLIENT_ID = "<img src=x onerror=alert(1)>";

const bytes = (...parts) => Buffer.concat(parts.map((part) => Buffer.from(part)));

function varint(value) {
  return value < 128 ? [value] : [(value & 127) | 128, ...varint(value >> 7)];
}

/** Encodes a length-delimited Protobuf field. */
function nested(tag, ...parts) {
  const content = bytes(...parts);
  return bytes([(tag << 3) | 2], varint(content.length), content);
}

/** Encodes one series as OpenTelemetry's `MetricsData`. */
function gauge(name, value, labels = {}) {
  const number = Buffer.alloc(8);
  number.writeDoubleLE(value);
  const attributes = Object.entries(labels).map(([key, text]) => nested(7, nested(1, key), nested(2, nested(1, text))));
  return nested(1, nested(2, nested(2, nested(1, name), nested(5, nested(1, [0x21], number, ...attributes)))));
}

/** Sends version 0 of a telemetry request, and returns the fields after the response's error code. */
async function call(socket, apiKey, ...body) {
  const frame = bytes([0, 0, 0, 0], [0, apiKey, 0, 0, 0, 0, 0, 1, 0, CLIENT_ID.length], CLIENT_ID, [0], ...body, [0]);
  frame.writeInt32BE(frame.length - 4);
  socket.write(frame);
  let response = Buffer.alloc(0);
  for await (const chunk of socket.iterator({ destroyOnReturn: false })) {
    response = bytes(response, chunk);
    if (response.length >= 4 && response.length === 4 + response.readInt32BE()) break;
  }
  expect(response.readInt16BE(13)).toBe(0);
  return response.subarray(15);
}

/** Pushes metrics as a new client instance, to a broker that does not serve the console. */
async function push(...series) {
  const [host, port] = cluster.bootstrapServers.split(",").at(-1).split(":");
  const socket = connect(Number(port), host);
  await once(socket, "connect");
  const ids = (await call(socket, 71, Buffer.alloc(16))).subarray(0, 20);
  const metrics = bytes(...series);
  await call(socket, 72, ids, [0, 0], varint(metrics.length + 1), metrics);
  socket.destroy();
}

test("a client's latency, errors and series are shown, and its text stays text @short", async ({ page }) => {
  await page.goto(`${cluster.url}/console/`);
  await link(page, "Clients").click();
  await expect(page.getByText("No client has pushed metrics recently")).toBeVisible();
  await push(
    gauge("org.apache.kafka.producer.request.latency.avg", 4.2),
    gauge("org.apache.kafka.producer.record.error.total", 7),
    gauge("<b>custom</b>", 0.25, { topic: "<script>alert(1)</script>" }),
    gauge("x".repeat(3000), 1),
  );
  await page.reload();
  const cells = rows(page, "Latency and errors").locator("td");
  await expect(cells).toHaveText([CLIENT_ID, "Producer", "4.2 ms", "–", "–", "7", "–", "–", /ago$/]);
  await expect(rows(page, "Connections").filter({ hasText: CLIENT_ID })).toHaveCount(1);
  await review(page, "clients");

  await link(page, CLIENT_ID).click();
  await expect(stat(page, "Principal")).toHaveText("User:ANONYMOUS");
  await expect(rows(page, "Metrics")).toHaveCount(3);
  await expect(rows(page, "Metrics").first()).toHaveText("<b>custom</b>topic=<script>alert(1)</script>0.25");
  await expect(page.getByText("1 further series exceeded the broker's limits.")).toBeVisible();
  await review(page, "client");

  await page.goto(`${cluster.url}/console/clients/AAAAAAAAAAAAAAAAAAAABw`);
  await expect(page.getByText("This client has not pushed metrics recently")).toBeVisible();
});
