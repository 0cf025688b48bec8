// Uses the types of openapi-typescript with openapi-fetch.

import createClient from "openapi-fetch";
import type { paths } from "./api.js";

declare const process: { argv: string[] };
const [baseUrl, topic] = process.argv.slice(2);
const client = createClient<paths, `application/${"" | `${string}+`}json`>({ baseUrl });

await client.POST("/topics/{topic}", {
  params: { path: { topic } },
  headers: { "Content-Type": "application/vnd.kafka.json.v2+json" },
  body: { records: [{ id: 1 }, "text", 3].map((value) => ({ value })) },
});

const [consumer, path] = ["/consumers/{group}/instances/{instance}", { group: topic, instance: "a" }] as const;
const body = { name: "a", format: "json", "auto.offset.reset": "earliest" };
await client.POST("/consumers/{group}", { params: { path }, body });
await client.POST(`${consumer}/subscription`, { params: { path }, body: { topics: [topic] } });
const poll = await client.GET(`${consumer}/records`, { params: { path, query: { timeout: 30_000, token: "start" } } });
const token = poll.response.headers.get("Consumer-Token") ?? "";
await client.POST(`${consumer}/offsets`, { params: { path, query: { token } } });
const committed = (await client.GET(`${consumer}/offsets`, { params: { path } })).data?.offsets[0].offset;

const params = { path: { group: `${topic}-jobs` } };
const received = await client.POST("/v1/queues/{group}/receive", { params, body: { topic, max_records: 3 } });
const jobs = received.data?.records ?? [];
await client.POST("/v1/queues/{group}/acknowledge", { params, body: { receipts: jobs.map((it) => it.receipt) } });
const acknowledged = (await client.GET("/v1/queues/{group}", { params })).data?.totals.acknowledged;

console.log(JSON.stringify([poll.data?.map((it) => it.value), jobs.map((it) => it.value), committed, acknowledged]));

client.use({
  async onResponse({ response }) {
    if (!response.ok) throw new Error(await response.text());
  },
});
const name = `${topic}-native`;
const named = { params: { path: { topic: name, group: name } } };
const created = await client.PUT("/v1/topics/{topic}", { ...named, body: { partitions: 1, settings: { "retention.ms": 86_400_000 } } });
await client.OPTIONS("/v1/topics/{topic}/records", { params: { ...named.params, header: { "WebHook-Request-Origin": "sender.example" } } });
await client.POST("/v1/topics/{topic}/records", { params: { ...named.params, query: { key: "7" } }, body: { id: 1 } });
await client.POST("/v1/topics/{topic}/records", { params: { ...named.params, query: { expected_offset: 1 } }, body: { id: 2 } });

async function receive() {
  const { data } = await client.POST("/v1/groups/{group}/receive", { ...named, body: { topic: name, max_records: 1 } });
  return { receipt: data?.receipt ?? "", value: data?.records[0].value };
}
const first = await receive();
await client.POST("/v1/groups/{group}/extend", { ...named, body: { receipt: first.receipt, lease_ms: 60_000 } });
await client.POST("/v1/groups/{group}/release", { ...named, body: { receipt: first.receipt } });
const second = await receive();
await client.POST("/v1/transactions", { body: { records: [{ topic: name, value: "output" }], acknowledge: second.receipt } });
const third = await receive();
await client.POST("/v1/groups/{group}/acknowledge", { ...named, body: { receipt: third.receipt } });
const page = await client.GET("/v1/topics/{topic}/records", { params: { ...named.params, query: { offset: 2, wait_ms: 30_000 } } });

const lag = (await client.GET("/v1/groups/{group}", named)).data?.lag;
const groups = (await client.GET("/v1/groups")).data?.groups;
const moved = (await client.POST("/v1/groups/{group}/seek", { ...named, body: { topic: name, to: "earliest" } })).data?.partitions[0];
await client.DELETE("/v1/groups/{group}", named);

const tokenId = (await client.POST("/v1/tokens", { body: { topic: name, permission: "read" } })).data?.id ?? "";
const tokens = (await client.GET("/v1/tokens")).data?.tokens;
await client.DELETE("/v1/tokens/{token_id}", { params: { path: { token_id: tokenId } } });
const changed = await client.PATCH("/v1/topics/{topic}", { ...named, body: { partitions: 2 } });
await client.DELETE("/v1/topics/{topic}", named);

const observed = {
  lists_routes: Boolean((await client.GET("/v1")).data?.routes.length),
  partitions: [created.data?.partitions, changed.data?.partitions],
  read: page.data?.records.map((record) => record.value),
  received: [first.value, second.value, third.value],
  lag,
  lists_group: groups?.some((entry) => entry.group === name),
  moved: [moved?.before, moved?.after],
  lists_token: tokens?.some((entry) => entry.id === tokenId),
};
console.log(JSON.stringify(observed));
