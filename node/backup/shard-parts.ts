/**
 * Makes the part of one shard for a backup, on this node or through the relay on another node with a replica.
 *
 * A part *begins* when its replica fixes the revision, which takes a moment. It is *finished* when its file exists. A node
 * finishes one part at a time, so that many shards do not take all of its time.
 *
 * Another node responds to `partTarget` as soon as the part has begun. The body is one line of JSON, with the size of the file
 * or a failure, and then the file.
 */

import { Buffer } from "node:buffer";
import type { NodeId } from "../../server/raft/entry.ts";
import type { RelayedAnswer } from "../../server/replica/relay/relay.ts";
import type { BegunBackup } from "../../server/replica/requests/backups.ts";
import { Semaphore } from "../../server/replica/requests/semaphore.ts";
import type { Shard } from "../../server/state/catalog/catalog.ts";
import type { BackupBody, BackupLevel } from "../../server/store/backup.ts";
import {
  isFailureCode,
  staleFailure,
  type Failure,
  type Result,
} from "../../server/store/failure.ts";
import type { NodeShards } from "../shards/node-shards.ts";
import { jsonAnswer, responseOf, type NodeRequests } from "./node-requests.ts";

export const partTarget = "/backup-part";

/** The body of a request for `partTarget`. */
export interface PartRequest extends Pick<BackupLevel, "displacesHistory"> {
  readonly group: number;
}

export interface ShardPartsOptions {
  readonly self: NodeId;
  readonly replicas: Pick<NodeShards["replicas"], "nodesFor" | "serving">;
  readonly requests: NodeRequests;
  readonly isStandby: () => boolean;
}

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

const damaged = staleFailure("its replica is damaged; see kv health");
const brokenOff: Failure = { ...noReplica, detail: "the connection to it was lost" };

/** Begins the part of a shard. It may be called again, and then passes over the nodes that have failed. */
export type PartSource = () => Promise<Result<BegunBackup>>;

export class ShardParts {
  readonly #options: ShardPartsOptions;
  readonly #finishing = new Semaphore({ runningMax: 1, waitingMax: Infinity });

  constructor(options: ShardPartsOptions) {
    this.#options = options;
  }

  /** The source asks one replica after the other, because each may be busy or lack space. */
  sourceOf(shard: Shard, level: BackupLevel): PartSource {
    const { isStandby, replicas, self } = this.#options;
    const failed = new Set<NodeId>();
    let failure = isStandby() ? noCopyOnStandby : noReplica;
    const passOver = (id: NodeId, result: Failure | null): void => {
      failed.add(id);
      if (result !== null) failure = { ...result, detail: `node ${id}: ${result.detail}` };
    };
    return async () => {
      for (const id of replicas.nodesFor(shard).filter((each) => !failed.has(each))) {
        const begun = await (id === self
          ? this.#beginHere(shard.group, level)
          : this.#beginAt(id, shard.group, level));
        if (begun?.ok !== true) {
          passOver(id, begun);
          continue;
        }
        const finish = async (): Promise<Result<BackupBody>> => {
          const made = await begun.finish();
          if (!made.ok) passOver(id, made);
          return made;
        };
        return { ...begun, finish };
      }
      return failure;
    };
  }

  /** Null if no replica serves here. Damage is only a failure, so that another replica is asked. */
  async #beginHere(group: number, level: BackupLevel): Promise<Result<BegunBackup> | null> {
    const replica = this.#options.replicas.serving(group);
    if (replica === null) return null;
    const ifDamaged = (error: unknown): Failure => {
      if (!replica.repairs(error)) throw error;
      return damaged;
    };
    const begun = await replica.backups.begin(level).catch(ifDamaged);
    if (!begun.ok) return begun;
    const finish = async (): Promise<Result<BackupBody>> => {
      await this.#finishing.enter();
      try {
        return await begun.finish().catch(ifDamaged);
      } finally {
        this.#finishing.leave();
      }
    };
    return { ...begun, finish };
  }

  /** Null if the node does not answer. */
  async #beginAt(
    id: NodeId,
    group: number,
    { displacesHistory }: BackupLevel,
  ): Promise<Result<BegunBackup> | null> {
    const sent = await this.#options.requests.post(id, partTarget, { group, displacesHistory });
    if (sent.kind !== "answered") return null;
    const answer = responseOf(sent.answer);
    const { body } = answer;
    if (answer.status !== 200 || body === null)
      return failureIn(await answer.json().catch(() => null));
    const reader = body.getReader();
    const finish = (): Promise<Result<BackupBody>> => finishedIn(reader);
    return { ok: true, finish, cancel: () => void reader.cancel().catch(() => {}) };
  }

  /** Responds to `partTarget`. */
  async answer({ group, displacesHistory = false }: PartRequest): Promise<RelayedAnswer> {
    const begun = await this.#beginHere(group, { displacesHistory });
    if (begun?.ok !== true) return jsonAnswer(503, begun);
    let file: ReadableStreamDefaultReader<Uint8Array> | null = null;
    const next = async (): Promise<Uint8Array | undefined> => {
      if (file !== null) return (await file.read()).value;
      const made = await begun.finish();
      if (made.ok) file = made.body.getReader();
      else file = new Blob([]).stream().getReader();
      return Buffer.from(`${JSON.stringify(made.ok ? { bytes: made.bytes } : made)}\n`);
    };
    const body = new ReadableStream<Uint8Array>({
      async pull(controller) {
        const piece = await next();
        if (piece === undefined) controller.close();
        else controller.enqueue(piece);
      },
      cancel: begun.cancel,
    });
    return { status: 200, headers: {}, body };
  }
}

function failureIn(json: unknown): Failure | null {
  const { code, detail } = (json ?? {}) as Partial<Failure>;
  return isFailureCode(code) && detail !== undefined ? { ok: false, code, detail } : null;
}

/** Reads the first line of a response to `partTarget`. */
async function finishedIn(
  reader: ReadableStreamDefaultReader<Uint8Array>,
): Promise<Result<BackupBody>> {
  let start = Buffer.alloc(0);
  while (!start.includes("\n")) {
    const next = await reader.read().catch(() => null);
    if (next?.done !== false) return brokenOff;
    start = Buffer.concat([start, next.value]);
  }
  const end = start.indexOf("\n");
  const json = JSON.parse(start.toString("utf8", 0, end)) as { readonly bytes?: number };
  if (json.bytes === undefined) return failureIn(json) ?? brokenOff;
  return { ok: true, bytes: json.bytes, body: restOf(reader, start.subarray(end + 1)) };
}

/** The bytes `first`, and then the rest of the reader's stream. */
const restOf = (reader: ReadableStreamDefaultReader<Uint8Array>, first: Uint8Array) =>
  new ReadableStream<Uint8Array>(
    {
      start(controller) {
        if (first.byteLength > 0) controller.enqueue(first);
      },
      async pull(controller) {
        const next = await reader.read();
        if (next.done) controller.close();
        else controller.enqueue(next.value);
      },
      cancel: () => reader.cancel(),
    },
    { highWaterMark: 0 },
  );
