/** What the requests of a keyspace other than `default` need. `client/keyspaces/keyspace-route.ts` implements it. */

import type { Reply } from "./call.ts";

/** What is known of the earlier tries of a write. */
export interface EarlierTries {
  /** The id of the keyspace in the first answer that had one. */
  readonly metId: string | null;
  /** Whether a node may have executed one of them. */
  readonly perhapsDone: boolean;
}

export interface RequestRoute {
  /** Returns the path in the keyspace, or in one of its shards. */
  pathOf(path: string, shard?: number): string;
  /** The headers of a request without a token for `/readyz`. A node answers it only by the id of the keyspace. */
  probeHeaders(): Record<string, string>;
  /** Called with each answer. Returns the id of the keyspace that it names. */
  learn(answer: Pick<Reply, "headers">): string | null;
  /** Returns a function for one write. It is called before each try, and returns the id that the try names. */
  idsOfWrite(): (earlier: EarlierTries) => string | null;
  /** Whether the status 404 of an answer concerns the whole keyspace, and not a key. */
  isMissingIn(reply: Reply): boolean;
}
