// producer.mjs TOPIC: stores each line of JSON from the standard input once.

import { randomUUID } from "node:crypto";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";
import { call } from "./client.mjs";

for await (const line of createInterface({ input: process.stdin })) {
  // All attempts have the same key, so a retry is not stored again.
  const headers = { "Content-Type": "application/vnd.kafka.json.v2+json", "Idempotency-Key": randomUUID() };
  const request = { body: { records: [{ value: JSON.parse(line) }] }, headers };
  // With status 200, the error of a single record means that its outcome is unknown.
  while ((await call("POST", `/topics/${process.argv[2]}`, request)).body.offsets[0].error) await setTimeout(1000);
}
