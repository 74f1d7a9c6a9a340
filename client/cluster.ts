/** Status, members, keyspaces, leadership, history and backups of a cluster: what its operators need. */

import type { RawRequest, Reply } from "./requests/call.ts";
import { checkKeyspaceName } from "./keyspaces/keyspace-name.ts";
import { badArgument } from "./values/error.ts";
import { withoutIdempotencyKey, type CallOptions } from "./requests/options.ts";
import { checkOptions } from "./requests/option-checks.ts";
import { jsonOf, notOfNode } from "./requests/reply.ts";
import { jsonHeaders, jsonPost } from "./requests/request-parts.ts";
import type { RequestPort } from "./requests/port.ts";

/** A member whose `role` is `learner` gets all data, but has no vote. */
export interface ClusterMember {
  readonly id: number;
  readonly role: "voter" | "learner";
  /** The address for the other nodes, as `HOST:PORT`. */
  readonly raft: string;
  /** The address for clients, as `HOST:PORT`. */
  readonly http: string;
}

export interface ClusterMembers {
  readonly members: readonly ClusterMember[];
  /** Identifies exactly these members, for `MemberChangeOptions`. */
  readonly revision: number;
}

/** The main fields of `GET /v1/status`. The object has all fields that the node sends. */
export interface ClusterStatus {
  readonly nodeId: number;
  /** Null until the cluster has formed. */
  readonly clusterId: string | null;
  readonly role: "leader" | "follower" | "candidate" | "learner";
  readonly term: number;
  /** Null if the node knows no leader. */
  readonly leaderId: number | null;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly members: readonly ClusterMember[];
  readonly version: string;
  /** The commit that the node was built from. Null if it is unknown. */
  readonly gitCommit?: string | null;
  /** The features that are in force. */
  readonly features?: readonly string[];
  /** The release to whose features and formats `--features-of` holds the node. Absent without a hold. */
  readonly featuresOf?: string;
  readonly uptimeSeconds: number;
}

export interface CompactionResult {
  readonly nodeId: number;
  /** The revision up to which the node was asked to forget its history. */
  readonly revision: number;
  /** A watch can begin after this revision or a later one. */
  readonly oldestRevision: number;
  /** The index of the first entry that is left in the log. */
  readonly firstLogIndex: number;
  /** The index up to which the state on disk replaces the log. */
  readonly snapshotIndex: number;
}

export interface MemberAddresses {
  readonly raft: string;
  readonly http: string;
}

export interface MemberChangeOptions extends CallOptions {
  /**
   * Change the members only if they are still those of this revision. Otherwise the call rejects with
   * `condition_failed`.
   */
  readonly revision?: number;
}

export interface KeyspaceOptions extends CallOptions {
  /** The number of copies. Default: 3. */
  readonly replicas?: 1 | 3 | 5;
  /** The quota, as bytes or as a size such as `10GB`. Default: none. */
  readonly maxBytes?: number | string;
  /** The zones that may have replicas. Default: all. */
  readonly zones?: readonly string[];
  /** The number of shards. Default: 1. */
  readonly shards?: number;
  /** With several shards: the number of segments in a shard key. Default: 2. */
  readonly shardDepth?: number;
}

/** The main fields of the response to `POST /v1/keyspaces`. The object has all fields that the node sends. */
export interface CreatedKeyspace {
  readonly name: string;
  /** A keyspace that is deleted and created again has another id. */
  readonly id: number;
  /** `forming` if a shard has no leader yet. Calls to that shard wait for one. */
  readonly state: string;
}

/** The methods of the client that this file uses. */
interface AdminPort extends Pick<RequestPort, "request"> {
  readonly open: (request: RawRequest, options: CallOptions) => Promise<Response>;
}

/** Time limit of a backup. It is long, because a node makes the whole backup before it sends the first byte. */
const backupMsMax = 600_000;

/**
 * Changes are sent to one node at a time, and not again if they may have been executed. The error then has
 * the outcome `unknown`, and `members` or `status` shows what has happened.
 */
export class ClusterAdmin {
  readonly #port: () => AdminPort;

  /** `port` returns a client of the keyspace `default`, whose paths have no prefix. */
  constructor(port: () => AdminPort) {
    this.#port = port;
  }

  /** Returns the status of one node, with its view of the cluster. */
  async status(options: CallOptions = {}): Promise<ClusterStatus> {
    const status = jsonOf(
      await this.#port().request({ method: "GET", path: "/v1/status" }, options),
    );
    if (typeof status["nodeId"] !== "number") throw notOfNode();
    return status as unknown as ClusterStatus;
  }

  async members(options: CallOptions = {}): Promise<ClusterMembers> {
    return membersIn(await this.#port().request({ method: "GET", path: "/v1/members" }, options));
  }

  /** Adds a node as a learner. It gets its vote by `promote`. */
  add(
    member: MemberAddresses & { readonly id: number },
    options: MemberChangeOptions = {},
  ): Promise<ClusterMembers> {
    const { id, raft, http } = member;
    return this.#change({ method: "POST", path: "/v1/members", json: { id, raft, http } }, options);
  }

  /** Gives a learner a vote. */
  async promote(id: number, options: MemberChangeOptions = {}): Promise<ClusterMembers> {
    return this.#change({ method: "POST", path: `${pathOf(id)}/promote` }, options);
  }

  async remove(id: number, options: MemberChangeOptions = {}): Promise<ClusterMembers> {
    return this.#change({ method: "DELETE", path: pathOf(id) }, options);
  }

  /** Removes a member, and adds and promotes a new node with the same id. */
  async replace(
    id: number,
    { raft, http }: MemberAddresses,
    options: MemberChangeOptions = {},
  ): Promise<ClusterMembers> {
    return this.#change({ method: "PUT", path: pathOf(id), json: { raft, http } }, options);
  }

  /** Changes the addresses of a member that keeps its data and its vote. */
  async setAddresses(
    id: number,
    { raft, http }: MemberAddresses,
    options: MemberChangeOptions = {},
  ): Promise<ClusterMembers> {
    return this.#change({ method: "PATCH", path: pathOf(id), json: { raft, http } }, options);
  }

  /** Creates a keyspace, for `kv.keyspace(name)`. Rejects with `conflict` if the name is in use. */
  async createKeyspace(name: string, options: KeyspaceOptions = {}): Promise<CreatedKeyspace> {
    const { replicas, maxBytes, zones, shards, shardDepth, signal } = checkOptions(
      "cluster.createKeyspace",
      options,
    );
    const call = jsonPost("/v1/keyspaces", { name, replicas, maxBytes, zones, shards, shardDepth });
    const json = jsonOf(
      await this.#port().request({ ...call, isExclusive: true }, withoutIdempotencyKey(signal)),
    );
    if (typeof json["id"] !== "number") throw notOfNode("unknown");
    return json as unknown as CreatedKeyspace;
  }

  /** Resolves when the node with this id leads. */
  async transferLeadership(to: number, options: CallOptions = {}): Promise<void> {
    options = checkOptions("cluster.transferLeadership", options);
    const call = jsonPost("/v1/transfer", { to });
    await this.#port().request(
      { ...call, isExclusive: true },
      withoutIdempotencyKey(options.signal),
    );
  }

  /**
   * Makes the node that answers forget its history up to `revision`, by default up to now. Every node has a
   * history of its own. To reach a certain node, connect to its address alone with `discover: false`.
   */
  async compact(revision?: number, options: CallOptions = {}): Promise<CompactionResult> {
    options = checkOptions("cluster.compact", options);
    const call = jsonPost("/v1/compact", { revision });
    const json = jsonOf(await this.#port().request(call, withoutIdempotencyKey(options.signal)));
    if (typeof json["nodeId"] !== "number") throw notOfNode("unknown");
    return json as unknown as CompactionResult;
  }

  /**
   * A backup of all data: the bytes of an SQLite file, or of a tar file if the cluster has keyspaces. `kv restore` makes a new
   * cluster of it. With `keyspaces`, it has only these. With `level: "local"`, a standby does not ask its source.
   * If the node has no room for the file, it fails with `no_space`. With `displaceHistory`, the node deletes history for room, and may reject writes.
   */
  async backup(
    given: CallOptions & {
      readonly keyspaces?: readonly string[];
      readonly level?: "linearizable" | "local";
      readonly displaceHistory?: boolean;
    } = {},
  ): Promise<ReadableStream<Uint8Array>> {
    const {
      keyspaces = [],
      level,
      displaceHistory,
      signal,
    } = checkOptions("cluster.backup", given);
    if (!Array.isArray(keyspaces))
      throw badArgument('`keyspaces` is a list, such as ["mail"]', "keyspaces");
    for (const name of keyspaces) checkKeyspaceName(name);
    const query = [
      ...(keyspaces.length === 0 ? [] : [`keyspace=${keyspaces.join()}`]),
      ...(level === "local" ? ["level=local"] : []),
      ...(displaceHistory === true ? ["displace_history=true"] : []),
    ];
    const path = `/v1/backup${query.length === 0 ? "" : `?${query.join("&")}`}`;
    const call = { method: "GET", path, isExclusive: true } as const;
    const { body } = await this.#port().open({ ...call, waitMs: backupMsMax }, { signal });
    if (body === null) throw notOfNode();
    return body;
  }

  async #change(
    { json, ...call }: Pick<RawRequest, "method" | "path"> & { readonly json?: object },
    options: MemberChangeOptions,
  ): Promise<ClusterMembers> {
    options = checkOptions("a change of the members", options);
    const { revision } = options;
    const match = { "If-Match": revision === undefined ? "*" : `"${revision}"` };
    const request = {
      ...call,
      headers: json === undefined ? match : { ...match, ...jsonHeaders },
      ...(json === undefined ? {} : { body: JSON.stringify(json) }),
      isExclusive: true,
    };
    return membersIn(
      await this.#port().request(request, withoutIdempotencyKey(options.signal)),
      "unknown",
    );
  }
}

function pathOf(id: number): string {
  if (Number.isSafeInteger(id) && id >= 1) return `/v1/members/${id}`;
  throw badArgument("`id` is a whole number of at least 1", "id", { outcome: "not_applied" });
}

function membersIn(reply: Reply, outcome?: "unknown"): ClusterMembers {
  const { members, revision } = jsonOf(reply);
  if (!Array.isArray(members) || typeof revision !== "number") throw notOfNode(outcome);
  return { members, revision };
}
