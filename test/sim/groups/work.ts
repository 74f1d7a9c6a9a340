/**
 * `npm run sim -- work`: the work of the busiest node for a put, with 3 nodes and with 48, in simulated time. A keyspace has as
 * many shards as there are nodes, and kv places them. Each node adds the same number of clients. They put keys of all shards
 * through the HTTP routes of the leaders. It fails unless 48 nodes need at most a twelfth of each kind of work.
 */

import { shardOfKey } from "../../../client/wire/shard-key.ts";
import type { Work } from "../../../lab/groups/group-cluster.ts";
import { KeyspaceCluster } from "../../../lab/keyspace-cluster.ts";
import { SeededRandom } from "../../../lab/world/random.ts";
import { claim } from "../../../lab/world/trace.ts";
import { HeaderFields } from "../../../server/api/http/head.ts";
import { HttpDispatcher } from "../../../server/api/operations/dispatcher.ts";
import { routes } from "../../../server/app/app.ts";
import { must } from "../../../server/base/assert.ts";
import { assumed, costedOptions } from "./assumed-costs.ts";

const [few, many, shareMax] = [3, 48, 1 / 12];
const [clientsOfNode, warmUpMs, measuredMs] = [64, 50, 200];
const kinds = ["entries", "syncs", "messages"] as const;

const body = new Uint8Array(100);
const requester = { disconnectSignal: () => new AbortController().signal };

async function startCluster(nodeCount: number): Promise<KeyspaceCluster> {
  const options = { ...costedOptions(false), nodeCount, kinds: [] };
  const cluster = new KeyspaceCluster(new SeededRandom(1), {
    ...options,
    keyspace: { shards: nodeCount },
  });
  cluster.start();
  while (!cluster.isReady) {
    claim(cluster.time.nowMs < 60_000, () => "the keyspace is not ready");
    cluster.step(Infinity);
    await new Promise(setImmediate);
  }
  return cluster;
}

/** Each client waits for the answer to its put, and sends the next one. Returns a function that counts the answers. */
function startClients(cluster: KeyspaceCluster): () => number {
  const { layout, machines, name, shards, time } = cluster;
  const random = cluster.random.stream("clients");
  const leaders = shards.map(({ wanted }) => {
    const machine = cluster.machine(must(wanted[0], "a shard has a leader"));
    const server = must(cluster.serverOf(machine.id), "the node runs");
    return { machine, server, dispatcher: new HttpDispatcher(server.routes) };
  });
  let puts = 0;
  const send = (): void => {
    const key = `user/${random.below(1_000_000)}`;
    const { machine, server, dispatcher } = must(leaders[shardOfKey(key, layout)], "a shard");
    const target = `/keyspaces/${name}/v1/kv/${key}`;
    const call = { head: { method: "PUT", headers: new HeaderFields() }, target, body, requester };
    const put = async (): Promise<void> => {
      machine.stall(assumed.requestMs);
      const { status } = await dispatcher.answer(routes.resourceOf(target), call);
      claim(status < 300, () => `a put is answered with ${status}`);
      puts++;
      send();
    };
    const run = (): void => void put().catch((error: unknown) => cluster.fail(error));
    time.after(2 * assumed.latencyMs, () => server.process.enter(run));
  };
  for (let client = 0; client < clientsOfNode * machines.length; client++) send();
  return () => puts;
}

/** The greatest work of any node for one put, in each kind by itself. It includes the work for group 0. */
async function busiestWork(nodeCount: number): Promise<Work> {
  const cluster = await startCluster(nodeCount);
  const { machines, time } = cluster;
  const putCount = startClients(cluster);
  await cluster.runUntil(time.nowMs + warmUpMs);
  const before = { puts: putCount(), work: machines.map(({ id }) => ({ ...cluster.workOf(id) })) };
  await cluster.runUntil(time.nowMs + measuredMs);
  cluster.close();
  const puts = putCount() - before.puts;
  const most = (kind: keyof Work): number =>
    Math.max(
      ...machines.map(({ id }, at) => cluster.workOf(id)[kind] - (before.work[at]?.[kind] ?? 0)),
    ) / puts;
  const work = { entries: most("entries"), syncs: most("syncs"), messages: most("messages") };
  const figures = kinds.map((kind) => `${work[kind].toPrecision(3)} ${kind}`).join(", ");
  console.log(
    `${nodeCount} nodes: ${(puts * 1_000) / measuredMs} puts a simulated second; for each, at most ${figures} on a node`,
  );
  return work;
}

const [ofFew, ofMany] = [await busiestWork(few), await busiestWork(many)];
for (const kind of kinds) {
  const share = ofMany[kind] / ofFew[kind];
  const isMet = share <= shareMax;
  console.log(
    `${kind}: 1/${(1 / share).toFixed(1)}${isMet ? "" : `, but at most 1/${1 / shareMax} is allowed`}`,
  );
  if (!isMet) process.exitCode = 1;
}
