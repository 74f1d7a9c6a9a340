/** The store of a simulated node, as its HTTP routes use it. */

import { defaultLimits } from "../../server/limits.ts";
import { ReplicaStore } from "../../server/app/replica-store.ts";
import { watchesOf } from "../../server/replica/requests/watching.ts";
import { must } from "../../server/base/assert.ts";
import type { NodeId } from "../../server/raft/entry.ts";
import type { SimulatedNodes } from "./nodes-scene.ts";

export function storeOf(nodes: SimulatedNodes, id: NodeId, limits = defaultLimits): ReplicaStore {
  const common = { limits, clock: nodes.time.clock() };
  const client = new ReplicaStore({
    ...common,
    self: id,
    version: "0",
    plan: [],
    identityOf: () => null,
    random: { bytes: (count) => new Uint8Array(count) },
    failed: (error) => {
      throw error;
    },
  });
  const replica = nodes.replica(id);
  client.formed(replica, "c", watchesOf(replica, common));
  return client;
}

/** Lets the nodes run until `promise` is settled. */
export async function untilSettled<T>(nodes: SimulatedNodes, promise: Promise<T>): Promise<T> {
  const answers: T[] = [];
  void promise.then((value) => answers.push(value));
  for (let ms = 0; ms < 10_000 && answers.length === 0; ms += 10) {
    nodes.time.run(10);
    await new Promise((resolve) => setImmediate(resolve));
  }
  return must(answers[0], "it is answered");
}
