/**
 * The processor time of a call on one hot counter beside that of a plain put, each with 64 callers: `npm run
 * bench -- objects`. The three nodes and the callers are in this process, so that nothing is left out. A call has to cost
 * less than a put, because calls of one object share entries of the log.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { counter } from "../../examples/counter.ts";
import { serve } from "../../node/service/service.ts";
import { must } from "../../server/base/assert.ts";
import { freePort } from "./cluster.ts";
import { costOf } from "./processor-time.ts";

const callers = 64;
const load = { callers, measuredMs: 6_000 };

// On the disk that is measured: in the current directory, not in a temporary one in memory.
const dataDir = mkdtempSync(join(process.cwd(), "kv-data-bench-"));
const members: string[] = [];
for (const id of [1, 2, 3]) {
  members.push(`${id}=127.0.0.1:${await freePort()}/127.0.0.1:${await freePort()}`);
}
const options = { cluster: members.join(), dataDir, http: false, log: () => {} } as const;
const services = await Promise.all([1, 2, 3].map((id) => serve([counter], { ...options, id })));
const { leaderId } = await must(services[0], "there are three").kv.status();
const leader = must(
  services.find(({ id }) => id === leaderId),
  "a ready node knows its leader",
);
const hot = leader.get(counter, "hot");
const value = "x".repeat(100);
const putUs = await costOf(load, (caller) => leader.kv.put(`key-${caller}`, value));
const callUs = await costOf(load, () => hot.add());
await Promise.all(services.map((service) => service.stop()));
rmSync(dataDir, { recursive: true, force: true });
console.log(
  `a put with ${callers} callers                   ${putUs.toFixed(1)} µs on three nodes`,
);
console.log(`a call on one counter with ${callers} callers   ${callUs.toFixed(1)} µs`);
if (!(callUs < putUs)) {
  console.error("a call on a hot object has to cost less than a put");
  process.exitCode = 1;
}
