/** The store of the keyspace `default`. It has the members of the cluster, whose changes also concern the other keyspaces. */

import type { ClusterKeyspaces } from "../features/keyspaces/cluster-keyspaces.ts";
import type { MemberChange, MembersAnswer } from "../store/cluster.ts";
import { ReplicaStore, type ReplicaStoreOptions } from "./replica-store.ts";

export interface DefaultStoreOptions extends ReplicaStoreOptions {
  readonly keyspaces: () => Pick<
    ClusterKeyspaces,
    "drainedNodes" | "removeMember" | "replaceMember"
  >;
}

export class DefaultStore extends ReplicaStore {
  readonly #keyspaces: DefaultStoreOptions["keyspaces"];

  constructor(options: DefaultStoreOptions) {
    super(options);
    this.#keyspaces = options.keyspaces;
  }

  override async members(): Promise<MembersAnswer> {
    const found = await super.members();
    return found.ok ? { ...found, drained: this.#keyspaces().drainedNodes() } : found;
  }

  override changeMembers(change: MemberChange, revision?: number): Promise<MembersAnswer> {
    if (change.kind === "replace")
      return this.#keyspaces().replaceMember(change.id, () =>
        super.changeMembers(change, revision),
      );
    if (change.kind !== "remove") return super.changeMembers(change, revision);
    const { kind, id } = change;
    return this.#keyspaces().removeMember(change, () =>
      super.changeMembers({ kind, id }, revision),
    );
  }
}
