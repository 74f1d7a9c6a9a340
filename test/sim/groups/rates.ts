/**
 * `npm run sim -- rates`: three nodes that each have a core and a disk of their own, in simulated time. The nodes are real, and
 * the costs of their work are assumed. 192 clients put to the leader of one keyspace, and then to the leaders of three. It
 * fails if three keyspaces write less than one. The runs with blocking syncs show what the background syncs are for.
 */

import { SeededRandom } from "../../../lab/world/random.ts";
import { claim } from "../../../lab/world/trace.ts";
import { must } from "../../../server/base/assert.ts";
import { nodeId } from "../../../server/raft/entry.ts";
import { assumed, costedOptions } from "./assumed-costs.ts";
import { CountingCluster } from "./group-calls.ts";
import { withSimKeyspace } from "./group-operator.ts";

const [clients, warmUpMs, measuredMs] = [192, 100, 500];
const value = new Uint8Array(100);

async function putsPerSecond(keyspaces: number, blocksForSyncs: boolean): Promise<number> {
  const options = { ...costedOptions(blocksForSyncs), nodeCount: 3 };
  const cluster = new CountingCluster(new SeededRandom(1), options);
  const { clusterId, machines, time } = cluster;
  for (const machine of machines) machine.start();
  await cluster.runUntil(2_000);
  const process = must(machines[0]?.process, "the node runs");
  for (let at = 0; at < keyspaces; at++) {
    const wanted = [0, 1, 2].map((next) => nodeId(((at + next) % 3) + 1));
    const asked = { process, clusterId, name: `k${at}`, wanted };
    void process.catalog.plan((newest) => ({ ok: true, catalog: withSimKeyspace(newest, asked) }));
    await cluster.runUntil(time.nowMs + 4_000);
  }

  let puts = 0;
  for (let client = 0; client < clients; client++) {
    const at = client % keyspaces;
    const machine = must(machines[at], "each keyspace has a node of its own as leader");
    const { life, replicas } = must(machine.process, "the node runs");
    const { replica, store } = must(replicas.serving(at + 1), "the replica votes");
    claim(replica.leadership.role === "leader", () => `node ${machine.id} does not lead`);
    const put = async (): Promise<void> => {
      machine.stall(assumed.requestMs);
      const answer = await store.put(`key-${client}`, value);
      claim(answer.ok, () => JSON.stringify(answer));
      puts++;
      send();
    };
    const run = (): void => void put().catch((error: unknown) => cluster.fail(error));
    const send = (): void => void time.after(2 * assumed.latencyMs, () => life.enter(run));
    send();
  }
  await cluster.runUntil(time.nowMs + warmUpMs);
  puts = 0;
  await cluster.runUntil(time.nowMs + measuredMs);
  return (puts * 1_000) / measuredMs;
}

for (const blocksForSyncs of [true, false]) {
  const one = await putsPerSecond(1, blocksForSyncs);
  const three = await putsPerSecond(3, blocksForSyncs);
  console.log(
    `${blocksForSyncs ? "blocking" : "background"} syncs: one keyspace ${one} puts a second, ` +
      `three ${three}; ratio ${(three / one).toFixed(2)}`,
  );
  if (!blocksForSyncs && three < one) process.exitCode = 1;
}
