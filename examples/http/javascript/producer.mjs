// producer.mjs TOPIC: stores each line of JSON from the standard input once.

import { randomUUID } from "node:crypto";
import { createInterface } from "node:readline";
import { call } from "./client.mjs";

for await (const line of createInterface({ input: process.stdin })) {
  // All attempts have the same key, so a retry is not stored again.
  const headers = { "Content-Type": "application/x-ndjson", "Idempotency-Key": randomUUID() };
  await call("POST", `/v1/topics/${process.argv[2]}/records`, { body: line, headers });
}
