/**
 * Chooses the node that executes a request for a shard, and decides whether the request may be sent again:
 *
 * | An attempt ends as | Meaning | Then |
 * |---|---|---|
 * | `answered` | a replica has answered | the client gets this answer |
 * | `unavailable` | a replica cannot serve now, and has not executed the request | the next node. The last such answer counts |
 * | `rejected` | the node has no serving replica, or is not reachable | the next node, and further passes for `leaderlessHoldMs` |
 * | `broken` | the request may have been executed | a write is `unknown`. A read continues as after `rejected` |
 *
 * So a write is executed at most once, and a request waits while its shard forms or moves.
 */

import { delay } from "../../base/delay.ts";
import type { Limits } from "../../limits.ts";
import type { Clock } from "../../ports.ts";
import type { NodeId } from "../../raft/entry.ts";
import type { Shard } from "../../state/catalog/catalog.ts";

export interface ShardRoutingOptions {
  readonly clock: Pick<Clock, "after" | "monotonicMs">;
  readonly limits: Pick<Limits, "leaderlessHoldMs">;
  /** The nodes that may serve the shard, the best first. */
  readonly nodesFor: (shard: Shard) => readonly NodeId[];
  readonly isSilent: (node: NodeId) => boolean;
  /** The leader, if this node knows it better than from the last answer. */
  readonly knownLeader?: (shard: Shard) => NodeId | null;
}

export type RelayAttempt<Answer> =
  /** `leader` is the leader of the shard, as far as the replica knows. */
  | { readonly kind: "answered"; readonly answer: Answer; readonly leader: NodeId | null }
  /** With `isKept`, the answer says more than any later one of this kind, and counts in their place. */
  | { readonly kind: "unavailable"; readonly answer: Answer; readonly isKept?: boolean }
  | { readonly kind: "rejected" }
  | { readonly kind: "broken" };

export interface RoutedRequest<Answer> {
  /** The shard as the catalog has it now. Null if it was deleted. */
  readonly shard: () => Shard | null;
  readonly isWrite: boolean;
  /** Aborts when the client has left. */
  readonly signal: Pick<AbortSignal, "aborted">;
  /** Sends the request to a node, which may be this one. */
  readonly attempt: (to: NodeId) => Promise<RelayAttempt<Answer>>;
}

export type RoutingResult<Answer> =
  | { readonly kind: "answered"; readonly answer: Answer }
  /** The write may have been executed. */
  | { readonly kind: "unknown" }
  /** No replica has answered, and none has executed a write. */
  | { readonly kind: "unserved" };

/** What this node has learned about one shard from its requests. */
interface Experience {
  leader: NodeId | null;
  /** Nodes whose last attempt has failed, or that knew no leader then. The oldest such attempt is first. */
  readonly failed: Set<NodeId>;
  /** The number of requests that wait for their next pass. */
  held: number;
}

/** Time between two passes. */
const passPauseMs = 25;
/** Maximum requests for one shard that wait for their next pass. Each may hold a value in memory. */
export const heldRequestsMax = 1_024;

export class ShardRouting {
  readonly #options: ShardRoutingOptions;
  /** A change of the shard in the catalog makes another object, and so discards what was learned. */
  readonly #experiences = new WeakMap<Shard, Experience>();

  constructor(options: ShardRoutingOptions) {
    this.#options = options;
  }

  async route<Answer>(request: RoutedRequest<Answer>): Promise<RoutingResult<Answer>> {
    const { clock, limits } = this.#options;
    const endMs = clock.monotonicMs() + limits.leaderlessHoldMs;
    const isLate = (): boolean => clock.monotonicMs() >= endMs;
    for (let shard = request.shard(); shard !== null; shard = request.shard()) {
      const result = await this.#pass(shard, request, isLate);
      if (result !== null) return result;
      const known = this.#experienceOf(shard);
      if (isLate() || request.signal.aborted || known.held >= heldRequestsMax) break;
      known.held++;
      await delay(clock, passPauseMs);
      known.held--;
    }
    return { kind: "unserved" };
  }

  /** The node that the next request would go to, which is the leader if this node knows it. Null if it reaches none. */
  bestNode(shard: Shard): NodeId | null {
    return this.#inOrder(shard, this.#experienceOf(shard))[0] ?? null;
  }

  /** Asks each node at most once. Returns null if no replica has answered. */
  async #pass<Answer>(
    shard: Shard,
    request: RoutedRequest<Answer>,
    isLate: () => boolean,
  ): Promise<RoutingResult<Answer> | null> {
    const known = this.#experienceOf(shard);
    let last: RoutingResult<Answer> | null = null;
    let isKept = false;
    for (const to of this.#inOrder(shard, known)) {
      const attempt = await request.attempt(to);
      known.failed.delete(to);
      if (attempt.kind === "answered") {
        // The failures of Deno KV and of an `EventSource` count as answers. Their retries must reach another replica.
        if (attempt.leader === null) known.failed.add(to);
        known.leader = attempt.leader;
        return attempt;
      }
      known.failed.add(to);
      if (known.leader === to) known.leader = null;
      if (attempt.kind === "broken" && request.isWrite) return { kind: "unknown" };
      if (attempt.kind === "unavailable" && !isKept) {
        last = { kind: "answered", answer: attempt.answer };
        isKept = attempt.isKept === true;
      }
      // Each replica without a leader holds the request for a while itself.
      if (request.signal.aborted || (last !== null && isLate())) break;
    }
    return last;
  }

  /** The leader saves a hop. */
  #inOrder(shard: Shard, { leader: named, failed }: Experience): NodeId[] {
    const { isSilent, knownLeader, nodesFor } = this.#options;
    const leader = knownLeader?.(shard) ?? named;
    const rankOf = (id: NodeId): number => {
      if (isSilent(id)) return 2 + failed.size;
      if (id === leader) return 0;
      return failed.has(id) ? 2 + [...failed].indexOf(id) : 1;
    };
    return [...nodesFor(shard)].sort((a, b) => rankOf(a) - rankOf(b));
  }

  #experienceOf(shard: Shard): Experience {
    let known = this.#experiences.get(shard);
    if (known === undefined) {
      known = { leader: null, failed: new Set(), held: 0 };
      this.#experiences.set(shard, known);
    }
    return known;
  }
}
