/**
 * Decides `/memberz`, the readiness of a pod: whether the replicas of this node have caught up and vote.
 *
 * An orchestrator stops no ready node while another node is unready, but during an update it may replace all unready nodes at once.
 * So a fault must never make several running nodes unready:
 *
 *   1. After its start, a node is unready until all its replicas have caught up and vote. This paces a rolling update.
 *   2. From then on, it is unready only if it lags and no other node does. Without a majority, or in an election, all voters lag.
 *
 * A node that is isolated cannot tell that from the loss of the other nodes, so it stays ready.
 */

import type { NodeId } from "../../../raft/entry.ts";
import { hasLostMajority, type Shard } from "../../../state/catalog/catalog.ts";
import { staleFailure, type Failure } from "../../../store/failure.ts";
import { liveShards } from "../placement/catalog-views.ts";
import { isFullCopy, type ShardSurvey } from "./shard-survey.ts";

/** The nodes that should vote for a shard, and are down or have no full copy. A node may occur several times. */
export const laggingNodes = (survey: ShardSurvey): NodeId[] =>
  liveShards(survey.catalog, survey.topology)
    // Waiting does not help a lost shard, and a shard that has not formed waits for all its nodes.
    .filter((shard) => shard.revision > 0 && !hasLostMajority(shard))
    .flatMap((shard) => neededNodes(shard).filter((id) => !isFullCopy(survey, shard, id)));

/** The target of a move is not needed while the shard has all its voters. */
const neededNodes = ({ voters, wanted }: Shard): NodeId[] => [
  ...voters.map(({ node }) => node),
  ...(voters.length < wanted.length ? wanted : []),
];

const behind = staleFailure(
  "a replica of this node has not caught up, or does not vote; see kv health",
);

export class MemberReadiness {
  readonly #self: NodeId;
  readonly #lagging: () => Promise<readonly NodeId[]>;
  #wasReady = false;

  /** `lagging` resolves to the `laggingNodes` of all keyspaces. */
  constructor(self: NodeId, lagging: () => Promise<readonly NodeId[]>) {
    this.#self = self;
    this.#lagging = lagging;
  }

  /** Resolves to null if the node is ready. `ofDefault` is the failure of `/readyz`, if it fails. */
  async whyNot(ofDefault: Failure | null): Promise<Failure | null> {
    // Until `default` has caught up, the catalog may lack shards of this node.
    if (!this.#wasReady && ofDefault !== null) return ofDefault;
    const lagging = new Set(await this.#lagging());
    if (lagging.has(this.#self) && (!this.#wasReady || lagging.size === 1)) return behind;
    this.#wasReady = true;
    return null;
  }
}
