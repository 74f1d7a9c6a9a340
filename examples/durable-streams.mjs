/** A producer and a reader of `@durable-streams/client` that survive a dead node of kv. Copy this file into your project. */

import { DurableStream, IdempotentProducer, stream } from "@durable-streams/client";

const nodes = ["localhost:8001", "localhost:8002", "localhost:8003"];
let at = 0;
async function anyNode(given, init) {
  const headers = new Headers(init?.headers);
  if (init?.method === "POST" && !headers.has("Producer-Id"))
    headers.set("Idempotency-Key", crypto.randomUUID());
  for (let tries = 1; ; tries++) {
    const url = Object.assign(new URL(given), { host: nodes[at % nodes.length] });
    try {
      const response = await fetch(url, { ...init, headers });
      if (response.status < 429 || tries === 60) return response;
    } catch (error) {
      if (init?.signal?.aborted || tries === 60) throw error;
    }
    at++;
    await new Promise((resolve) => setTimeout(resolve, 250));
  }
}

const url = "http://localhost:8001/v1/stream/events";
const events = await DurableStream.create({ url, contentType: "application/json", fetch: anyNode });
let failure;
const producer = new IdempotentProducer(events, crypto.randomUUID(), {
  fetch: anyNode,
  onError: (error) => (failure ??= error),
});
producer.append(JSON.stringify({ n: 1 }));
await producer.close();
if (failure) throw new Error("the producer has failed", { cause: failure });

const response = await stream({ url, live: "long-poll", fetch: anyNode });
for await (const message of response.jsonStream()) console.log(message);
