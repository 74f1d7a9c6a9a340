/**
 * The requests and answers of a keyspace other than `default`.
 *
 * A keyspace that is deleted and created again has the same name and a new id. Every answer names the id, and a node rejects a
 * request that names another one. A new call names no id, so it reaches the keyspace that has the name now. These requests
 * name the id that they first met:
 *
 *   - the later tries of a write, because the new keyspace does not know its idempotency key
 *   - requests that continue from a revision, a lease or a lock (`requests/cluster-pin.ts`)
 */

import type { Reply } from "../requests/call.ts";
import { headerOf, jsonOf } from "../requests/reply.ts";
import type { EarlierTries, RequestRoute } from "../requests/route.ts";
import { keyspaceHeader } from "../values/error.ts";
import type { ShardLayout } from "../wire/shard-key.ts";

/** The limit of the nodes. */
const shardsMax = 64;

interface Leaders {
  hint(leaderId: number, shard: number): void;
}

export class KeyspaceRoute implements RequestRoute {
  readonly #prefix: string;
  readonly #leaders: Leaders;
  /** The id in the last answer. Null until an answer has one. */
  #id: string | null = null;
  /** The header that has told the layout of the keyspace with this id. */
  #layoutText: string | null = null;
  #layout: ShardLayout | null = null;

  constructor(name: string, leaders: Leaders) {
    this.#prefix = `/keyspaces/${name}`;
    this.#leaders = leaders;
  }

  get id(): string | null {
    return this.#id;
  }

  /** Null if no answer has told one. It is the same object until it changes. */
  get layout(): ShardLayout | null {
    return this.#layout;
  }

  /** A path that a node has named, as it does for the clients of Deno KV, has the prefix already. */
  pathOf(path: string, shard?: number): string {
    if (shard !== undefined) return `${this.#prefix}/shards/${shard}${path}`;
    return path.startsWith(`${this.#prefix}/`) ? path : this.#prefix + path;
  }

  probeHeaders(): Record<string, string> {
    return this.#id === null ? {} : { [keyspaceHeader]: this.#id };
  }

  learn(answer: Pick<Reply, "headers">): string | null {
    const id = headerOf(answer, keyspaceHeader);
    if (id !== null) {
      const text = headerOf(answer, "x-kv-shards") ?? (id === this.#id ? this.#layoutText : null);
      if (text !== this.#layoutText) this.#layout = layoutIn(text);
      this.#layoutText = text;
      this.#id = id;
    }
    const leader = /^(\d+).*\bleader=(\d+)/.exec(headerOf(answer, "x-kv-shard") ?? "");
    if (leader !== null) this.#leaders.hint(Number(leader[2]), Number(leader[1]));
    return id;
  }

  idsOfWrite(): (earlier: EarlierTries) => string | null {
    let knownId: string | null = null;
    let id: string | null = null;
    return ({ metId, perhapsDone }) => {
      knownId ??= this.#id;
      // Ids grow, so a lower one is that of a deleted keyspace, from a node with an old catalog.
      if (!perhapsDone && Number(metId ?? Infinity) < Number(knownId)) return id;
      // The known id may be that of a deleted keyspace, so it counts only if a try may have reached that keyspace.
      return (id ??= metId ?? (perhapsDone ? knownId : null));
    };
  }

  isMissingIn(reply: Reply): boolean {
    return headerOf(reply, keyspaceHeader) === null || jsonOf(reply)["code"] === "no_keyspace";
  }
}

function layoutIn(header: string | null): ShardLayout | null {
  const found = /^(\d+).*\bdepth=(\d+)/.exec(header ?? "");
  const [shards, depth] = [Number(found?.[1]), Number(found?.[2])];
  return shards > 1 && shards <= shardsMax ? Object.freeze({ shards, depth }) : null;
}
