// worker.mjs TOPIC QUEUE: prints records of a queue, and acknowledges each afterwards.

import { call, print } from "./client.mjs";

const [topic, queue] = process.argv.slice(2);

for (;;) {
  // The record of a lost response returns when its lease ends. As text, its large integers stay exact.
  const received = await call("POST", `/v1/queues/${queue}/receive`, { body: { topic, format: "text" } });
  for (const record of received.body.records) {
    let outcome = "acknowledge";
    let result;
    try {
      result = String(record.value); // Do the work here.
    } catch (error) {
      console.error(`delivery ${record.delivery_count} failed: ${error}`);
      outcome = "release";
    }
    // An output error stops the worker, because it would repeat for every record.
    if (outcome === "acknowledge") await print(result);
    // 409: the lease has ended, so another worker may get the record.
    await call("POST", `/v1/queues/${queue}/${outcome}`, { body: { receipts: [record.receipt] }, allow: [409] });
  }
}
