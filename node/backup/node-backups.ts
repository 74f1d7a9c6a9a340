/**
 * Backups and restores as the requests to one node see them. Work that needs the files of another node goes there through
 * the relay: the backup of a shard, and a restore from a replica.
 */

import { Buffer } from "node:buffer";
import { restoreConflict } from "../../server/features/keyspaces/restoring.ts";
import { must } from "../../server/base/assert.ts";
import { memberOf } from "../../server/raft/configuration.ts";
import type { NodeId } from "../../server/raft/entry.ts";
import type { Relay, RelayedAnswer, RelayedRequest } from "../../server/replica/relay/relay.ts";
import type { Backups } from "../../server/replica/requests/backups.ts";
import { noLeader } from "../../server/replica/requests/failures.ts";
import type { FormedReplica } from "../../server/replica/requests/status.ts";
import type { Shard } from "../../server/state/catalog/catalog.ts";
import type {
  BackupBody,
  BackupLevel,
  BackupPort,
  RestoredShard,
  RestoreRequest,
  UploadPiece,
} from "../../server/store/backup.ts";
import {
  badRequest,
  isFailureCode,
  notApplied,
  staleFailure,
  type Failure,
  type Result,
} from "../../server/store/failure.ts";
import type { NodeContext } from "../running/node-context.ts";
import type { NodeShards } from "../shards/node-shards.ts";
import { clusterBackup } from "./cluster-backups.ts";
import { KeyspaceRestorer, type RestorerPorts } from "./keyspace-restorer.ts";
import { seedFilesIn } from "./seed-sources.ts";

export interface NodeBackupsOptions extends NodeContext, Pick<RestorerPorts, "topology"> {
  readonly shards: Pick<NodeShards, "catalog" | "keyspaces" | "replicas">;
  readonly ofDefault: Pick<Backups, "make" | "catchUp">;
  /** The replica of `default`. Null until the cluster has formed, and on a standby. */
  readonly cluster: () => FormedReplica | null;
  /** Null unless this node is a standby. */
  readonly standbyFailure: () => Failure | null;
  readonly relay: () => Pick<Relay, "send">;
}

/** The target of a relayed restore. Its body is the request, and that of its answer the result, both as JSON. */
const restoreTarget = "/restore";

const noReplica: Failure = {
  ok: false,
  code: "no_leader",
  detail: "no node with a replica of it answers; start its nodes, or see kv keyspace restore",
};

const noCopyOnStandby: Failure = {
  ...noReplica,
  detail:
    "this standby has no copy of it; choose other keyspaces with --keyspace, or make the backup at the source",
};

const responseOf = ({ status, headers, body }: RelayedAnswer): Response =>
  new Response(body instanceof Uint8Array ? Buffer.from(body) : body, { status, headers });

export class NodeBackups implements BackupPort {
  readonly #options: NodeBackupsOptions;
  #restorer: KeyspaceRestorer | null = null;

  constructor(options: NodeBackupsOptions) {
    this.#options = options;
  }

  /** Call it when the replicas have started. */
  start(): void {
    const { clock, cluster, shards } = this.#options;
    const directory = must(this.#options.directory(), "the directory is open");
    this.#restorer ??= new KeyspaceRestorer({
      ...this.#options,
      directory,
      files: seedFilesIn(directory, shards.replicas, clock),
      cluster: () => must(cluster(), "the node is a member"),
    });
  }

  stop(): void {
    this.#restorer?.stop();
  }

  backup(keyspaces: readonly string[], level: BackupLevel = {}) {
    const { clock, directory, ofDefault, shards } = this.#options;
    const clusterId = () => directory()?.identity.clusterId ?? null;
    const ofShard = (shard: Shard, name: string) => this.#ofShard(shard, name, level);
    return clusterBackup(
      { clock, catalog: shards.catalog, clusterId, ofDefault, ofShard, level },
      keyspaces,
    );
  }

  /** Asks one replica after the other, because each may be busy or lack space. */
  async #ofShard(shard: Shard, name: string, level: BackupLevel): Promise<Result<BackupBody>> {
    const { config, shards, standbyFailure } = this.#options;
    let failure = standbyFailure() === null ? noReplica : noCopyOnStandby;
    for (const id of shards.replicas.nodesFor(shard)) {
      const made = await (id === config.nodeId
        ? this.#makeHere(shard, level)
        : this.#fetch(id, shard, name));
      if (made?.ok === true) return made;
      if (made) failure = { ...made, detail: `node ${id}: ${made.detail}` };
    }
    return failure;
  }

  /** Null if no replica serves here. Damage is only a failure, so that another replica is asked. */
  async #makeHere({ group }: Shard, level: BackupLevel): Promise<Result<BackupBody> | null> {
    const replica = this.#options.shards.replicas.serving(group);
    if (replica === null) return null;
    try {
      return await replica.backups.make(level);
    } catch (error) {
      if (!replica.repairs(error)) throw error;
      return staleFailure("its replica is damaged; see kv health");
    }
  }

  /** Null if the node does not answer. */
  async #fetch(id: NodeId, shard: Shard, name: string): Promise<Result<BackupBody> | null> {
    const target = `/keyspaces/${name}/shards/${shard.number}/v1/backup`;
    const sent = await this.#send(id, { group: shard.group, method: "GET", target });
    if (sent.kind !== "answered") return null;
    const answer = responseOf(sent.answer);
    const bytes = Number(answer.headers.get("content-length"));
    if (answer.status === 200 && answer.body !== null)
      return { ok: true, bytes, body: answer.body };
    const { code, detail } = ((await answer.json().catch(() => null)) ?? {}) as Partial<Failure>;
    return isFailureCode(code) && detail !== undefined ? { ok: false, code, detail } : null;
  }

  #send(to: NodeId, request: Pick<RelayedRequest, "group" | "method" | "target">, json?: object) {
    const body = Buffer.from(json === undefined ? "" : JSON.stringify(json));
    const whole = { ...request, headers: [], body, address: null, isTrusted: true };
    return this.#options.relay().send(to, whole, new AbortController().signal);
  }

  /** Why this node cannot restore a keyspace at all. */
  get #noMember(): Failure {
    return notApplied(this.#options.standbyFailure() ?? noLeader(null));
  }

  async uploadBackup(piece: UploadPiece) {
    return this.#restorer?.upload(piece) ?? this.#noMember;
  }

  async restoreKeyspace(asked: RestoreRequest): Promise<Result<RestoredShard>> {
    const { cluster, config } = this.#options;
    const [{ fromNode, name }, own] = [asked, cluster()];
    if (this.#restorer === null || own === null) return this.#noMember;
    if (fromNode === null || fromNode === config.nodeId) return this.#restorer.restore(asked);
    if (!memberOf(own.replica.configuration, fromNode))
      return notApplied(
        badRequest(`node ${fromNode} is not a member; see kv member list`, "fromNode"),
      );
    // The source checks too, unless it runs an earlier version.
    const checked = await this.#restorer.check(asked);
    if (!checked.ok) return notApplied(checked);
    const request = { group: 0, method: "POST", target: restoreTarget };
    const sent = await this.#send(fromNode, request, asked);
    if (sent.kind === "rejected")
      return notApplied(
        restoreConflict(`node ${fromNode} does not answer; start it, and try again`),
      );
    if (sent.kind === "answered") {
      const result = await responseOf(sent.answer)
        .json()
        .catch(() => null);
      if (result !== null) return result as Result<RestoredShard>;
    }
    const detail = `the connection to node ${fromNode} was lost; see kv keyspace show ${name}`;
    return { ...staleFailure(detail), outcome: "unknown" };
  }

  /** Executes a request that another node has relayed to group 0. Null if it is none of these. */
  executeRelayed({ target, body }: RelayedRequest): Promise<RelayedAnswer> | null {
    if (target !== restoreTarget || this.#restorer === null) return null;
    const asked = JSON.parse(Buffer.from(body).toString()) as RestoreRequest;
    return this.#restorer
      .restore(asked)
      .then((result) => ({ status: 200, headers: {}, body: Buffer.from(JSON.stringify(result)) }));
  }
}
