// producer.mjs TOPIC: stores each line of JSON from the standard input once.

import { randomUUID } from "node:crypto";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";
import { call } from "./client.mjs";

for await (const line of createInterface({ input: process.stdin })) {
  // All attempts have the same key, so a retry is not stored again.
  const headers = { "Content-Type": "application/vnd.kafka.text.v2+json", "Idempotency-Key": randomUUID() };
  // The line is sent as text, because JSON.parse would round its integers above 2^53.
  const request = { body: { records: [{ value: line }] }, headers };
  for (;;) {
    const [result] = (await call("POST", `/topics/${process.argv[2]}`, request)).body.offsets;
    if (!result.error) break;
    // With status 200, a record can still fail. Only error code 50003 is retriable.
    if (result.error_code !== 50003) throw new Error(result.error);
    await setTimeout(1000);
  }
}
