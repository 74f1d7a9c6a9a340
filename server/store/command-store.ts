/**
 * The store interface of the prompt and the commands. It uses the client library to reach a cluster, or a node in the same process.
 * Most commands only call `send`. The other methods serve commands that need several requests, or data that is not JSON.
 * A domain adds such a method with `declare module`.
 */

import type { Failure, Result } from "./failure.ts";
import type { ListRowsOptions } from "./options.ts";
import type { ListAnswer, Store } from "./store.ts";
import type { WatchAnswer, WatchOptions } from "./watching.ts";

export interface SentRequest {
  readonly method: "GET" | "PUT" | "POST" | "PATCH" | "DELETE";
  /** The path with its query. */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array | string;
  /** Statuses other than 2xx that are answers and not failures. */
  readonly also?: readonly number[];
  /** The request changes nothing, although it is no `GET`. So it needs no idempotency key. */
  readonly readsOnly?: boolean;
  /** The request must not run on two nodes at the same time. */
  readonly isExclusive?: boolean;
  /** How long the node may hold the request before it answers. */
  readonly waitMs?: number;
}

export interface SendOptions {
  /** Aborting it ends the wait. */
  readonly signal?: AbortSignal | undefined;
  /** False sends none. Default: one is made, if a write may be sent twice. */
  readonly idempotencyKey?: string | false | undefined;
}

export interface NodeAnswer {
  readonly status: number;
  readonly headers: Pick<Headers, "get">;
  readonly bytes: Uint8Array;
}

/** A page of several shards has the revision of each one in `revisions`. Its `revision` is 0. */
export type ListedPage = Extract<ListAnswer, { readonly ok: true }> & {
  readonly revisions?: readonly number[];
};

export interface CommandStore extends Pick<Store, "put" | "get" | "delete" | "status"> {
  /** `sinceEach` has a revision for each shard. */
  watch(options: WatchOptions & { readonly sinceEach?: readonly number[] }): Promise<WatchAnswer>;
  /** `revisions` has the revision at which each shard is read. */
  list(
    options: ListRowsOptions & { readonly revisions?: readonly number[] },
  ): Promise<ListedPage | Failure>;
  /** The store of each shard, in their order. A store that has only the keyspace `default` lacks this method. */
  shards?(): Promise<Result<{ readonly stores: readonly CommandStore[] }>>;
  readonly sessions: Pick<Store["sessions"], "watchLeaders">;
  /** Draws the text of a new token. */
  readonly random: { bytes(count: number): Uint8Array };
  /** Returns a signal that aborts after this time. The code of the server sets no timers itself. */
  signalAfter(ms: number): AbortSignal;
  /** The time of day on the machine that runs the command. */
  wallMs(): number;
  /** Shows how far a long read is, apart from its result. Only the commands of a shell have it. */
  readonly showProgress?: ((text: string) => void) | undefined;
  send(request: SentRequest, options: SendOptions): Promise<Result<NodeAnswer>>;
}
