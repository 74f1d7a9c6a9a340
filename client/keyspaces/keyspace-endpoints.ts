/**
 * The order in which the nodes get the requests of one keyspace, or of one of its shards. Every node answers them, but a node without a replica has to
 * relay them. So the leader of the keyspace comes first, and then the nodes that have led it, which have a replica.
 *
 * A node that rejects a request rests for this keyspace alone. A node that does not answer rests for all keyspaces.
 */

import type { Endpoints, NodeChoice } from "../requests/endpoints.ts";
import { Rests } from "../requests/rests.ts";

interface Order {
  /** The candidates of the cluster from which this order was made. */
  readonly of: readonly string[];
  readonly candidates: readonly string[];
}

export class KeyspaceEndpoints implements NodeChoice {
  readonly #cluster: Endpoints;
  readonly #rests: Rests;
  /** The ids of the nodes that the map has named, or that answers have named as the leader. */
  readonly #holders = new Set<number>();
  /** Without the map, `#holders` has only the leaders. */
  #hasMap = false;
  #leaderId: number | null = null;
  #answeredLast: string | null = null;
  /** Null after a change. */
  #kept: Order | null = null;

  constructor(cluster: Endpoints, nowMs: () => number) {
    this.#cluster = cluster;
    this.#rests = new Rests(nowMs);
  }

  candidates(): readonly string[] {
    // The cluster makes a new list after each change, and when some time has passed.
    const of = this.#cluster.candidates();
    if (this.#kept?.of !== of) {
      const ranked = this.#cluster.usable().map((url) => ({ url, rank: this.#rankOf(url) }));
      this.#kept = { of, candidates: ranked.sort((a, b) => a.rank - b.rank).map(({ url }) => url) };
    }
    return this.#kept.candidates;
  }

  holders(): readonly string[] {
    return this.candidates().filter((url) => {
      const id = this.#cluster.nodeIdOf(url);
      return !this.#hasMap || id === null || this.#holders.has(id);
    });
  }

  #rankOf(url: string): number {
    const id = this.#cluster.nodeIdOf(url);
    const rest = this.#cluster.isSilent(url) || this.#rests.isResting(url) ? 8 : 0;
    if (id !== null && id === this.#leaderId) return rest;
    const holds = id !== null && this.#holders.has(id);
    return rest + (holds ? 1 : 3) + (url === this.#answeredLast ? 0 : 1);
  }

  answered(url: string): void {
    if (this.#rests.end(url) || this.#answeredLast !== url) this.#kept = null;
    this.#answeredLast = url;
    this.#cluster.reached(url);
  }

  failed(url: string, isLost: boolean): void {
    this.#kept = null;
    if (isLost) this.#cluster.failed(url, true);
    else this.#rests.begin(url, false);
    if (this.#answeredLast === url) this.#answeredLast = null;
    if (this.#cluster.nodeIdOf(url) === this.#leaderId) this.#leaderId = null;
  }

  hint(leaderId: number): void {
    if (leaderId === this.#leaderId) return;
    this.#kept = null;
    this.#leaderId = leaderId;
    this.#holders.add(leaderId);
  }

  /** Called with the nodes and the leader in the map. A leader that an answer has named is more certain. */
  place(nodeIds: readonly number[], leaderId: number | null): void {
    this.#kept = null;
    this.#hasMap = true;
    this.#leaderId ??= leaderId;
    for (const id of nodeIds) this.#holders.add(id);
  }

  get count(): number {
    return this.#cluster.count;
  }

  get clusterId(): string | null {
    return this.#cluster.clusterId;
  }

  countBeside(asked: ReadonlySet<string>): number {
    return this.#cluster.countBeside(asked);
  }

  absent(): string[] {
    return this.#cluster.absent();
  }

  clusterFor(url: string): string | null {
    return this.#cluster.clusterFor(url);
  }
}
