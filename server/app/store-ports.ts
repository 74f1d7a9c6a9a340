/** The part of a client's port that follows from the store of a replica. It is equal for `default` and for a shard. */

import type { ClientPort } from "../api/access/client-port.ts";
import { DenoDatabases } from "../features/deno/databases.ts";
import { StoreSessionLists } from "../features/leases/session-lists.ts";
import type { Clock } from "../ports.ts";
import type { ReplicaStore } from "./replica-store.ts";

export const portsOfStore = (
  store: ReplicaStore,
  clock: Clock,
): Pick<ClientPort, "deno" | "lists" | "store"> => ({
  store,
  deno: new DenoDatabases(store, clock),
  lists: new StoreSessionLists(store, (lease) => store.leaseContent(lease)),
});
