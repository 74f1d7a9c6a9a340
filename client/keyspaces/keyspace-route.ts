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
import { KvError, keyspaceHeader } from "../values/error.ts";
import type { KeyspaceEndpoints } from "./keyspace-endpoints.ts";

export class KeyspaceRoute implements RequestRoute {
  readonly #name: string;
  readonly #prefix: string;
  readonly #endpoints: KeyspaceEndpoints;
  /** The id in the last answer. Null until an answer has one. */
  #id: string | null = null;

  constructor(name: string, endpoints: KeyspaceEndpoints) {
    this.#name = name;
    this.#prefix = `/keyspaces/${name}`;
    this.#endpoints = endpoints;
  }

  /** A path that a node has named, as it does for the clients of Deno KV, has the prefix already. */
  pathOf(path: string): string {
    return path.startsWith(`${this.#prefix}/`) ? path : this.#prefix + path;
  }

  probeHeaders(): Record<string, string> {
    return this.#id === null ? {} : { [keyspaceHeader]: this.#id };
  }

  learn(answer: Pick<Reply, "headers">): string | null {
    const leader = /\bleader=(\d+)/.exec(headerOf(answer, "x-kv-shard") ?? "");
    if (leader !== null) this.#endpoints.hint(Number(leader[1]));
    const id = headerOf(answer, keyspaceHeader);
    this.#id = id ?? this.#id;
    return id;
  }

  idsOfWrite(): (earlier: EarlierTries) => string | null {
    let knownId: string | null = null;
    let id: string | null = null;
    return ({ metId, perhapsDone }) => {
      knownId ??= this.#id;
      // The known id may be that of a deleted keyspace, so it counts only if a try may have reached that keyspace.
      return (id ??= metId ?? (perhapsDone ? knownId : null));
    };
  }

  isMissingIn(reply: Reply): boolean {
    return headerOf(reply, keyspaceHeader) === null || jsonOf(reply)["code"] === "no_keyspace";
  }

  /** A node of an older version knows no path of a keyspace. */
  errorFor(error: KvError, id: string | null): KvError {
    if (error.code !== "not_found" || id !== null) return error;
    const why = "the node that answered has an older version of kv, without keyspaces";
    const detail = `there is no keyspace ${this.#name}: ${why}; upgrade all nodes`;
    return new KvError("no_keyspace", detail, { status: error.status, outcome: error.outcome });
  }
}
