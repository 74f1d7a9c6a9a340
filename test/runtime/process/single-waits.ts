/** A program whose calls wait for timers of its single node. It prints a line after each call, and never stops its last node. */

import { object, serve } from "../../../node/service/service.ts";

const slow = object(
  "slow",
  {},
  {
    block(_, ms: number) {
      for (const endMs = performance.now() + ms; performance.now() < endMs;);
      return "called";
    },
  },
  { timeout: "1m" },
);
const options = { single: true, dataDir: process.argv[2] ?? "", logLevel: "error" } as const;
let service = await serve([slow], options);
const ask = (path: string, init?: RequestInit) =>
  service.fetch(new Request(`http://localhost/v1/${path}`, init));

// Methods pause after a block of this length.
await service.get(slow, "a").block(600);
console.log(await service.get(slow, "a").block(0));

const body = JSON.stringify({ name: "shop", replicas: 1 });
const headers = { "content-type": "application/json" };
if ((await ask("keyspaces", { method: "POST", headers, body })).ok) console.log("created");

const watch = await ask("watch?key=code");
await service.kv.put("code", "1", { ttl: "1s" });
for await (const chunk of watch.body ?? []) if (Buffer.from(chunk).includes('"expire"')) break;
console.log("expired");

const endless = (await ask("watch?key=code")).text();
// This pause must not outlast the node.
await service.get(slow, "a").block(600);
await service.stop();
await Promise.allSettled([endless]);
service = await serve([slow], { ...options, keyspace: "shop" });
console.log(await service.get(slow, "a").block(0));

// A body that is not read does not keep the process alive.
await ask("watch?key=code");
