// consumer.mjs TOPIC GROUP: prints this member's share of the records, and commits them afterwards.

import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { setTimeout } from "node:timers/promises";
import { call, print } from "./client.mjs";

const [topic, group] = process.argv.slice(2);
const name = randomUUID();
const consumer = `/consumers/${group}/instances/${name}`;
// Values arrive as text, because JSON.parse would round their integers above 2^53.
const settings = { name, format: "text", "key.format": "binary", "auto.offset.reset": "earliest", "auto.commit.enable": false };
let isRunning = true;

async function consume() {
  while (isRunning) {
    // 409: an earlier attempt has created the consumer.
    await call("POST", `/consumers/${group}`, { body: settings, allow: [409] });
    if (isRunning) await call("POST", `${consumer}/subscription`, { body: { topics: [topic] } });
    for (let token = "start"; isRunning; ) {
      const poll = await call("GET", `${consumer}/records?timeout=10000&token=${token}`, { allow: [404] });
      if (poll.status === 404) break; // The consumer has expired.
      token = poll.token;
      for (const record of poll.body) await print(record.value); // Process the record here.
      // 404, 409: some of the records will be delivered again.
      if (poll.body.length > 0) await call("POST", `${consumer}/offsets?token=${token}`, { allow: [404, 409] });
    }
  }
}

try {
  await Promise.race([once(process, "SIGINT"), once(process, "SIGTERM"), consume()]);
} catch (error) {
  console.error(error);
  process.exitCode = 1;
}
isRunning = false;
// A consumer that cannot leave its group in time expires later.
await Promise.race([call("DELETE", consumer, { allow: [404] }), setTimeout(5000)]);
process.exit();
