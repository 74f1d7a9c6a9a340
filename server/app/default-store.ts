/** The store of the keyspace `default`. It has the members of the cluster, whose changes also concern the other keyspaces. */

import type { ClusterKeyspaces } from "../domains/keyspaces/cluster-keyspaces.ts";
import type { MemberChange, MembersAnswer } from "../store/cluster.ts";
import { ReplicaStore, type ReplicaStoreOptions } from "./replica-store.ts";

export interface DefaultStoreOptions extends ReplicaStoreOptions {
  /** The node has no port for other nodes. */
  readonly isSingle?: boolean;
  readonly keyspaces: () => Pick<
    ClusterKeyspaces,
    "drainedNodes" | "removeMember" | "replaceMember"
  >;
}

export class DefaultStore extends ReplicaStore {
  readonly #keyspaces: DefaultStoreOptions["keyspaces"];
  readonly #isSingle: boolean;

  constructor(options: DefaultStoreOptions) {
    super(options);
    this.#keyspaces = options.keyspaces;
    this.#isSingle = options.isSingle ?? false;
  }

  override async members(): Promise<MembersAnswer> {
    const found = await super.members();
    return found.ok ? { ...found, drained: this.#keyspaces().drainedNodes() } : found;
  }

  override changeMembers(change: MemberChange, revision?: number): Promise<MembersAnswer> {
    if (this.#isSingle && change.kind === "add") {
      const detail =
        "no other node can reach a single node; start it with `id` and `cluster` instead of `single`";
      return Promise.resolve({ ok: false, code: "conflict", detail, outcome: "not_applied" });
    }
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
