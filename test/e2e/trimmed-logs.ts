/** A node trims its log only after a checkpoint. From then on, only its database has the data, and an empty node needs a snapshot. */

import { type Cluster, formationMs } from "./cluster.ts";
import { until } from "./wait.ts";

export const tinyLogFlags = ["--snapshot-entries", "20"];
export const largeValue = "x".repeat(50_000);

/** Writes the key `large` until no log has the entries from before the call. */
export async function writeUntilTrimmed(cluster: Cluster): Promise<void> {
  const leader = await cluster.leader();
  const { lastLogIndex } = await leader.status();
  await until("all logs are trimmed", formationMs, async () => {
    await Promise.all(Array.from({ length: 5 }, () => leader.put("large", largeValue)));
    const states = await Promise.all(cluster.nodes.map((node) => node.status()));
    return states.every(({ firstLogIndex }) => firstLogIndex > lastLogIndex);
  });
}
