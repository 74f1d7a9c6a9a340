/**
 * Backups and restores as the requests to one node see them. Work that needs the files of another node goes there through
 * the relay: the backup of a shard, and a restore from a replica.
 *
 * Any node makes the backup of a whole cluster. Without keyspaces it is the backup of group 0. Otherwise it is a tar file
 * with a part for each group (`storage/snapshots/backup-tar.ts`):
 *
 *   1. A replica of each shard makes its part on its own disk (`shard-parts.ts`), one keyspace after the other. The parts of a
 *      keyspace are a consistent cut (`keyspace-cut.ts`), or the tar file says that they may not be.
 *   2. When all parts exist, the answer begins. So it has a length, and a shard that fails is an error with its name.
 *   3. The parts are read in turn, from other nodes through the relay. No part is stored here, and memory is bounded.
 */

import { missingAdvice } from "../../server/domains/keyspaces/placement/phrases.ts";
import { Buffer } from "node:buffer";
import type { Client } from "../../client/client.ts";
import { restoreConflict } from "../../server/domains/keyspaces/placement/restoring.ts";
import { must } from "../../server/base/assert.ts";
import { memberOf } from "../../server/raft/configuration.ts";
import type { Relay, RelayedAnswer, RelayedRequest } from "../../server/replica/relay/relay.ts";
import type { Backups } from "../../server/replica/requests/backups.ts";
import { noLeader } from "../../server/replica/requests/failures.ts";
import { defaultKeyspace, keyspaceNames } from "../../server/state/catalog/catalog.ts";
import type {
  BackupBody,
  BackupLevel,
  BackupPort,
  RestoredShard,
  RestoreRequest,
  UploadPiece,
  MadeBackup,
} from "../../server/store/backup.ts";
import {
  badRequest,
  notApplied,
  staleFailure,
  CutOff,
  type Failure,
  type Result,
} from "../../server/store/failure.ts";
import type { NodeContext } from "../running/node-context.ts";
import type { NodeShards, NodeShardsOptions } from "../shards/node-shards.ts";
import type { NodeObjects } from "../running/server-options.ts";
import { KeyspaceCut, pauseTarget } from "./keyspace-cut.ts";
import { jsonAnswer, NodeRequests, responseOf } from "./node-requests.ts";
import { partTarget, ShardParts, type PartRequest } from "./shard-parts.ts";
import { KeyspaceRestorer } from "./keyspace-restorer.ts";
import { seedFilesIn } from "./seed-sources.ts";
import { unknownKeyspace } from "../../server/api/operations/keyspace-request.ts";
import type { FoundKeyspace, CatalogTable } from "../../server/state/catalog/catalog-table.ts";
import {
  tarLayout,
  inconsistencyOf,
  type TarKeyspace,
} from "../../storage/snapshots/backup-tar.ts";

export interface NodeBackupsOptions extends NodeContext, Pick<NodeShardsOptions, "cluster"> {
  readonly shards: Pick<NodeShards, "catalog" | "keyspaces" | "replicas">;
  readonly ofDefault: Pick<Backups, "make" | "catchUp">;
  /** Null unless this node is a standby. */
  readonly standbyFailure: () => Failure | null;
  readonly relay: () => Pick<Relay, "send">;
  readonly objects: () => NodeObjects;
  /** Makes a client of this node with all rights. */
  readonly connect: () => Client;
}

/** The target of a relayed restore. Its body is the request, and that of its answer the result, both as JSON. */
const restoreTarget = "/restore";

export class NodeBackups implements BackupPort {
  readonly #options: NodeBackupsOptions;
  readonly #requests: NodeRequests;
  readonly #parts: ShardParts;
  readonly #cut: KeyspaceCut;
  #restorer: KeyspaceRestorer | null = null;

  constructor(options: NodeBackupsOptions) {
    const { clock, cluster, config, connect, objects, relay, shards, standbyFailure } = options;
    const [self, requests] = [config.nodeId, new NodeRequests(relay)];
    const isStandby = (): boolean => standbyFailure() !== null;
    const members = () => cluster()?.replica.configuration.members.map(({ id }) => id);
    const others = () => members()?.filter((id) => id !== self) ?? null;
    this.#options = options;
    this.#requests = requests;
    this.#parts = new ShardParts({ self, replicas: shards.replicas, requests, isStandby });
    this.#cut = new KeyspaceCut({ clock, requests, others, objects, connect });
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

  /** `names` selects keyspaces. Without names, the backup has all. */
  async backup(names: readonly string[], level: BackupLevel = {}): Promise<MadeBackup> {
    const parts: BackupBody[] = [];
    let made: MadeBackup | undefined;
    try {
      made = await this.#withParts(names, level, parts);
      return made;
    } finally {
      if (made?.ok !== true) await cancelAll(parts.map(({ body }) => body));
    }
  }

  /** Adds each part to `parts` as soon as it is made. */
  async #withParts(
    names: readonly string[],
    level: BackupLevel,
    parts: BackupBody[],
  ): Promise<MadeBackup> {
    const { clock, directory, ofDefault } = this.#options;
    const hasDefault = names.length === 0 || names.includes(defaultKeyspace);
    // Both wait until this node has the newest catalog, unless it is a standby and the level is local.
    const first = hasDefault ? await ofDefault.make(level) : await ofDefault.catchUp(level);
    if (first?.ok === false) return first;
    if (first !== null) parts.push(first);
    const clusterId = directory()?.identity.clusterId ?? "";
    const selected = selectedIn(this.#options.shards.catalog.table, names, clusterId);
    if (!selected.ok) return selected;
    if (first !== null && selected.found.length === 0) return first;
    const partsByName = new Map<string, readonly BackupBody[]>();
    const inconsistent: string[] = [];
    // Shards with few replicas come first, because the others can use the room of other nodes.
    const inTurn = selected.found.toSorted((a, b) => a.keyspace.replicas - b.keyspace.replicas);
    for (const { keyspace, shards } of inTurn) {
      const { name } = keyspace;
      const sources = shards.map((shard) => this.#parts.sourceOf(shard, level));
      const made = await this.#cut.make(name, sources);
      if (!made.ok) return withoutShard(made, `shard ${made.shard} of keyspace ${name}`);
      parts.push(...made.parts);
      if (!made.isConsistent) inconsistent.push(name);
      partsByName.set(name, made.parts);
    }
    const keyspaces: TarKeyspace[] = [];
    const ordered: BackupBody[] = first === null ? [] : [first];
    for (const { keyspace } of selected.found) {
      const { isDeleted: _, ...settings } = keyspace;
      const own = must(partsByName.get(keyspace.name), "its parts are made");
      ordered.push(...own);
      keyspaces.push({ ...settings, shardBytes: own.map(({ bytes }) => bytes) });
    }
    const defaultBytes = first?.bytes ?? null;
    const createdMs = Math.floor(clock.wallMs());
    const contents = { clusterId, createdMs, defaultBytes, keyspaces };
    const doubts = inconsistent.length > 0 && { inconsistent };
    const { bytes, frames } = tarLayout({ ...contents, ...doubts });
    for (const name of inconsistent) this.#options.log.warn(inconsistencyOf(name));
    return { ok: true, bytes, body: joined(frames, ordered), isTar: true };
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
    // The source node checks the request too. This check rejects it without a request to that node.
    const checked = await this.#restorer.check(asked);
    if (!checked.ok) return notApplied(checked);
    const sent = await this.#requests.post(fromNode, restoreTarget, asked);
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
  executeRelayed(
    { target, body }: RelayedRequest,
    signal: AbortSignal,
  ): Promise<RelayedAnswer> | null {
    if (this.#restorer === null) return null;
    const json = (): unknown => JSON.parse(Buffer.from(body).toString());
    if (target === partTarget) return this.#parts.answer(json() as PartRequest);
    if (target === pauseTarget)
      return this.#cut.answerPause((json() as { keyspace: string }).keyspace, signal);
    if (target !== restoreTarget) return null;
    const restoring = this.#restorer.restore(json() as RestoreRequest);
    return restoring.then((result) => jsonAnswer(200, result));
  }
}

function selectedIn(
  table: CatalogTable,
  names: readonly string[],
  clusterId: string,
): Result<{ readonly found: readonly FoundKeyspace[] }> {
  const found: FoundKeyspace[] = [];
  for (const name of new Set(names.length === 0 ? keyspaceNames(table.current) : names)) {
    if (name === defaultKeyspace) continue;
    const each = table.find(name);
    if (each === null) return unknownKeyspace(name);
    if (each.shards.some((shard) => shard.clusterId !== clusterId)) {
      return staleFailure(
        `no backup was made, because keyspace ${name} is missing; ${missingAdvice}, ` +
          "delete it, or select the others with --keyspace",
      );
    }
    // A creation may wait for a node for a long time. No replica has started until then, so there is no data.
    if (names.length === 0 && each.shards.every(({ founders }) => founders === null)) continue;
    found.push(each);
  }
  return { ok: true, found };
}

const withoutShard = ({ code, detail }: Failure, name: string): Failure => ({
  ok: false,
  code,
  retryAfterSeconds: 5,
  detail: `no backup was made, because ${name} failed: ${detail}${code === "no_space" ? "; one keyspace at a time (--keyspace) needs less room" : ""}`,
});

/** The parts between their frames. The stream fails if a part does, or has another size than it has announced. */
function joined(
  frames: readonly Uint8Array[],
  parts: readonly BackupBody[],
): ReadableStream<Uint8Array> {
  const readers = parts.map(({ body }) => body.getReader());
  async function* pieces(): AsyncGenerator<Uint8Array> {
    for (const [at, frame] of frames.entries()) {
      yield frame;
      let left = parts[at]?.bytes ?? 0;
      for (let next = await readers[at]?.read(); next?.done === false;) {
        left -= next.value.byteLength;
        if (left < 0) break;
        yield next.value;
        next = await readers[at]?.read();
      }
      if (left !== 0) throw new Error("it has another size than was announced");
    }
  }
  const source = pieces();
  return new ReadableStream<Uint8Array>(
    {
      async pull(controller) {
        const next = await source.next().catch(async (error: unknown) => {
          await cancelAll(readers);
          throw new CutOff(`a part of the backup has failed: ${(error as Error).message}`);
        });
        if (next.done === true) controller.close();
        else controller.enqueue(next.value);
      },
      cancel: () => cancelAll(readers),
    },
    { highWaterMark: 1 },
  );
}

/** Deletes the files of the parts. A part that has failed rejects, and has no file any more. */
async function cancelAll(bodies: readonly { cancel(): Promise<void> }[]): Promise<void> {
  await Promise.allSettled(bodies.map((body) => body.cancel()));
}
