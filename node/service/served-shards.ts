/** The shards whose pending calls the runner of a real node looks after. */

import type { Client } from "../../client/client.ts";
import { defaultKeyspace } from "../../server/state/catalog/catalog.ts";
import type { NodeServer } from "../node-server.ts";
import type { ReplicaKeeper } from "../running/replica-keeper.ts";
import {
  defaultShard,
  keyspaceShards,
  ReplicaView,
  type RunnerShard,
} from "./runner/runner-shard.ts";

/** `kv` is a client of the keyspace. */
export function servedShards(
  server: NodeServer,
  { keyspace, kv }: { readonly keyspace: string; readonly kv: Client },
): RunnerShard[] {
  // The source of a standby runs the calls.
  if (server.store.isStandby) return [];
  const viewOf = (keeper: Pick<ReplicaKeeper, "reader" | "running"> | null): ReplicaView | null => {
    const reader = keeper?.reader();
    return reader && keeper?.running ? new ReplicaView(server.id, keeper.running, reader) : null;
  };
  if (keyspace === defaultKeyspace) return [defaultShard(() => viewOf(server))];
  const { catalog, replicas } = server.shards;
  return keyspaceShards(
    kv,
    () => catalog.table.find(keyspace),
    (shard) => viewOf(replicas.preferred(shard)),
  );
}
