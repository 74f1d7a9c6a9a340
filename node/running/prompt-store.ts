/** The store of group 0 in this process, with what its prompt needs. */

import type { Reach } from "../../server/api/operations/operation.ts";
import { sendLocally } from "../../server/app/local-send.ts";
import { ReplicaStore, type ReplicaStoreOptions } from "../../server/app/replica-store.ts";
import { jobsOf } from "../../server/features/jobs/job-queues.ts";
import type { ClusterKeyspaces } from "../../server/features/keyspaces/cluster-keyspaces.ts";
import type { MemberChange, MembersAnswer } from "../../server/store/cluster.ts";
import type { CommandStore, SendOptions, SentRequest } from "../../server/store/command-store.ts";
import type { Taking } from "../../server/store/jobs.ts";

export interface PromptStoreOptions extends ReplicaStoreOptions {
  readonly removeMember: ClusterKeyspaces["removeMember"];
  readonly replaceMember: ClusterKeyspaces["replaceMember"];
  readonly drainedNodes: ClusterKeyspaces["drainedNodes"];
}

export class PromptStore extends ReplicaStore implements CommandStore {
  readonly random: CommandStore["random"];
  readonly #reach: () => Reach;
  readonly #removeMember: PromptStoreOptions["removeMember"];
  readonly #replaceMember: PromptStoreOptions["replaceMember"];
  readonly #drainedNodes: PromptStoreOptions["drainedNodes"];

  /** `reach` is first called with the first command. */
  constructor(options: PromptStoreOptions, reach: () => Reach) {
    super(options);
    this.random = options.random;
    this.#removeMember = options.removeMember;
    this.#replaceMember = options.replaceMember;
    this.#drainedNodes = options.drainedNodes;
    let known: Reach | undefined;
    this.#reach = () => (known ??= reach());
  }

  override async members(): Promise<MembersAnswer> {
    const found = await super.members();
    return found.ok ? { ...found, drained: this.#drainedNodes() } : found;
  }

  /** Only group 0 knows which members have replicas of keyspaces. */
  override changeMembers(change: MemberChange, revision?: number): Promise<MembersAnswer> {
    if (change.kind === "replace")
      return this.#replaceMember(change.id, () => super.changeMembers(change, revision));
    if (change.kind !== "remove") return super.changeMembers(change, revision);
    const { kind, id } = change;
    return this.#removeMember(change, () => super.changeMembers({ kind, id }, revision));
  }

  signalAfter(ms: number): AbortSignal {
    return AbortSignal.timeout(ms);
  }

  send(request: SentRequest, options: SendOptions) {
    return sendLocally(this.#reach(), request, options);
  }

  takeJob(queue: string, asked: Taking) {
    return jobsOf(this.#reach()).take(queue, asked);
  }
}
