// consumer.mjs TOPIC GROUP: prints this member's share of the records, and commits them afterwards.

import { call, print } from "./client.mjs";

const [topic, group] = process.argv.slice(2);

for (let receipt; ; ) {
  // Values arrive as text, because JSON.parse would round their integers above 2^53.
  const body = { topic, acknowledge: receipt, lease_ms: 10_000, format: "text" };
  const response = await call("POST", `/v1/groups/${group}/receive`, { body, allow: receipt ? [409] : [] });
  if (response.status === 409) {
    console.error("the lease has ended, so the last records will be delivered again");
    receipt = undefined;
    continue;
  }
  receipt = response.body.receipt;
  try {
    for (const record of response.body.records) await print(record.value); // Process the record here.
  } catch (error) {
    // The other members then need not wait for the end of the lease.
    await call("POST", `/v1/groups/${group}/release`, { body: { receipt, leave: true } });
    throw error;
  }
}
