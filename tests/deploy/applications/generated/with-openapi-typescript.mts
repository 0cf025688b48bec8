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
