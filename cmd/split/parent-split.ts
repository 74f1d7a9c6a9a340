/** Writes the backups of the children of one parent, in one pass over its rows. */

import { Buffer } from "node:buffer";
import { revisionsOfShard, shardOfRevision } from "../../client/wire/shard-key.ts";
import { StartError } from "../../node/process/exit.ts";
import { must } from "../../server/base/assert.ts";
import { defaultLimits } from "../../server/limits.ts";
import { configuration } from "../../server/raft/configuration.ts";
import { decodeResult, encodeResult } from "../../server/state/commands/result-codec.ts";
import { keyBytesMax, noBytes, type Row } from "../../server/state/commands/row.ts";
import { isKnownFeature } from "../../server/state/features/known-features.ts";
import {
  numberAtIndex,
  queueIdOf,
  requestQueues,
  type RequestRecord,
} from "../../server/state/port/stored-requests.ts";
import { isHidden } from "../../server/state/rows/hidden-rows.ts";
import { nameOfRow } from "../../server/state/rows/row-kinds.ts";
import { rowOf, type NewRow, type Rows } from "../../server/state/rows/rows.ts";
import { shownValue } from "../../server/store/failure.ts";
import {
  rowKindOf,
  rowKinds,
  toAll,
  toOwner,
  type Placed,
  type Split,
} from "../../server/store/row-transfer.ts";
import { closeQuietly } from "../../storage/disk/closing-on-error.ts";
import { logPreallocateBytes } from "../../storage/log/raft-log.ts";
import { BackupBuilder } from "../../storage/snapshots/backup-builder.ts";
import type { BackupHead, BackupReader } from "../../storage/snapshots/backup-file.ts";
import { SqliteError, type SqliteDriver } from "../../storage/sqlite/port.ts";
import { fileBytes } from "../../storage/tables/schema.ts";
import type { ShardSize } from "../directory/restore-room.ts";
import { shardIn, type SplitPlan } from "./split-plan.ts";
import { sumOf } from "./split-room.ts";
import type { SplitSurvey } from "./split-survey.ts";

export interface ChildFile extends ShardSize {
  readonly shard: number;
  readonly path: string;
  readonly revision: number;
}

interface Parent {
  readonly plan: SplitPlan;
  readonly source: BackupReader;
  readonly survey: SplitSurvey;
  /** The numbers of its children. */
  readonly shards: readonly number[];
}

interface SplitOptions extends Pick<Parent, "plan" | "survey"> {
  readonly parent: number;
  readonly driver: SqliteDriver;
  readonly pathOf: (shard: number) => string;
  /** Gets the number of rows so far. */
  readonly afterStep: (rowCount: number) => Promise<void>;
}

/** The page cache of all children together. */
const cacheKib = 32 << 10;
const rowsPerSlice = 64;

/**
 * A revision, a lease or a lock token in a child. Clients take the shard from such a number. No child has a lower number than its
 * parent, so tokens only grow.
 */
const movedTo = <T extends number>(shard: number, revision: T): T =>
  (shard * revisionsOfShard + (revision % revisionsOfShard)) as T;

/** `source` must be verified, because its rows get new checksums. */
export async function splitParent(
  source: BackupReader,
  options: SplitOptions,
): Promise<ChildFile[]> {
  const { plan, parent, survey, driver, pathOf, afterStep } = options;
  const { head } = source;
  checkHead(head, parent);
  const factor = plan.shardCount / plan.parts.length;
  const shards = Array.from({ length: factor }, (_, at) => parent * factor + at);
  const children = new Map<number, BackupBuilder>();
  const split = new ParentSplit({ plan, source, survey, shards }, children);
  try {
    for (const shard of shards)
      children.set(shard, new BackupBuilder(driver, pathOf(shard), Math.floor(cacheKib / factor)));
    let [rowCount, stepCount] = [0, 0];
    for (const stored of source.records()) {
      if ("answer" in stored) split.addRequest(stored);
      else {
        split.addRow(stored);
        rowCount++;
      }
      if (++stepCount % rowsPerSlice === 0) await afterStep(rowCount);
    }
    for (const _ of split.finishKinds()) await afterStep(rowCount);
    split.finish();
    const rebuilt = rowKinds().filter(({ untilRebuilt }) => untilRebuilt !== undefined);
    const rebuiltBytes = sumOf(rebuilt.map(({ prefix }) => source.rebuiltBytes(prefix))) / factor;
    return [...children].map(([shard, child]) => ({
      shard,
      path: pathOf(shard),
      bytes: fileBytes(pathOf(shard)),
      replicaBytes: withRebuilt(child.replicaBytes, rebuiltBytes) + logPreallocateBytes,
      revision: movedTo(shard, head.applied.appliedIndex),
    }));
  } finally {
    closeQuietly([...children.values()]);
  }
}

/** While a node builds rows again, it keeps room for a checkpoint in which each new row may change a page of the database. */
function withRebuilt(replicaBytes: number, rebuiltBytes: number): number {
  if (rebuiltBytes === 0) return replicaBytes;
  const bytes = replicaBytes + rebuiltBytes;
  return bytes + Math.min(bytes, 2 * defaultLimits.checkpointBytes);
}

function checkHead({ applied }: BackupHead, parent: number): void {
  const unknown = applied.configuration?.features?.filter((name) => !isKnownFeature(name)) ?? [];
  if (unknown.length > 0)
    throw new StartError(
      `the backup needs the features ${unknown.join(", ")}; use the version of the nodes`,
    );
  if (shardOfRevision(applied.appliedIndex) !== parent)
    throw new StartError(
      `the revision ${applied.appliedIndex} of the backup does not fit into a shard; export and import instead`,
    );
}

/**
 * The numbers in a queue of stored requests must never fall. An empty queue continues at a number that follows from the revision,
 * and that number wraps after eight shards. So all children get the lowest numbers, as in shard 0.
 */
const lowestNumber = (number: number): number =>
  numberAtIndex(
    must(requestQueues[queueIdOf(number)], "a request is in a queue"),
    number % revisionsOfShard,
  );

class ParentSplit {
  readonly #parent: Parent;
  readonly #children: ReadonlyMap<number, BackupBuilder>;
  /** The split as the kinds of hidden rows see it. */
  readonly #split: Split;

  constructor(parent: Parent, children: ReadonlyMap<number, BackupBuilder>) {
    this.#parent = parent;
    this.#children = children;
    const { plan, source, survey, shards } = parent;
    this.#split = {
      layout: plan.layout,
      shards,
      keyspace: plan.source.name,
      revision: source.head.applied.appliedIndex,
      parent: source,
      child: (shard) => this.#rowsOf(shard),
      shardOf: (key) => shardIn(plan.layout, key),
      movedTo,
      hasRenames: plan.renames.names.size > 0,
      newName: (name) => plan.renames.queue(name),
      renamed: (row) => plan.renames.data(row),
      addAddress: (row, moreBytes) => survey.addAddress(row, moreBytes),
      addPartedLease: (lease, its) => survey.addPartedLease(lease, its),
      addProblem: (text) => survey.addProblem(text),
    };
  }

  addRow(stored: Row): void {
    const { plan, survey } = this.#parent;
    if (isHidden(stored.key)) {
      for (const [shard, row] of this.#placesOfHidden(stored)) this.#add(shard, row);
      return;
    }
    const row = plan.renames.row(stored);
    if (row !== stored && Buffer.byteLength(row.key) > keyBytesMax)
      survey.addProblem(
        `--rename-queue makes a key longer than ${keyBytesMax} bytes; use a shorter name`,
      );
    const shard = shardIn(plan.layout, row.key);
    survey.addKey(shard, row);
    this.#add(shard, row);
  }

  #placesOfHidden(row: Row): readonly Placed[] {
    const [{ survey }, kind] = [this.#parent, rowKindOf(row.key)];
    if (kind === null) {
      const [unknown] = /^(?:queue\/)?[^/\0]*/.exec(row.key.slice(1)) ?? [];
      survey.addProblem(
        `this version cannot split the internal rows of the kind ${unknown}; use the version of the nodes`,
      );
      return [];
    }
    survey.addHidden(kind);
    const { split: rule = toOwner } = kind;
    if (rule === "drop") return [];
    return (rule === "copy" ? toAll : rule)(row, this.#split, nameOfRow(kind, row.key));
  }

  /** A stored request does not name its keys, so a retry may reach any child. */
  addRequest(record: RequestRecord): void {
    const result = decodeResult(record.answer);
    const answer =
      result?.op === "large"
        ? encodeResult({ ...result, number: lowestNumber(result.number) })
        : record.answer;
    const moved = { ...record, number: lowestNumber(record.number), answer };
    for (const child of this.#children.values()) child.addRequest(moved);
  }

  /** Yields after each short part of the work. */
  *finishKinds(): Generator<void> {
    for (const { finishSplit } of rowKinds()) yield* finishSplit?.(this.#split) ?? [];
  }

  #rowsOf(shard: number): Pick<Rows, "get" | "put"> {
    const child = this.#childOf(shard);
    return {
      get: (key) => child.get(key),
      put: (row) => {
        child.remove(row.key);
        this.#addNew(shard, row);
        return null;
      },
    };
  }

  finish(): void {
    const { layout, runProgressKey, shardProgressKeys } = this.#parent.plan;
    const { clusterId, applied, digest, madeMs } = this.#parent.source.head;
    for (const key of [runProgressKey, ...shardProgressKeys]) {
      const shard = shardIn(layout, key);
      if (this.#children.has(shard))
        this.#addNew(shard, { key, value: noBytes, contentType: null });
    }
    const { members = [], features = [] } = applied.configuration ?? {};
    // The members of a shard have no addresses.
    const ofShard = configuration(
      members.map((member) => ({ ...member, raft: "", http: "" })),
      { features },
    );
    for (const [shard, child] of this.#children) {
      const moved = {
        ...applied,
        appliedIndex: movedTo(shard, applied.appliedIndex),
        configuration: ofShard,
      };
      child.finish({
        clusterId,
        applied: moved,
        digest,
        ...(layout && { layout }),
        ...(madeMs !== undefined && { madeMs }),
      });
    }
  }

  #addNew(shard: number, row: NewRow): void {
    const revision = this.#parent.source.head.applied.appliedIndex;
    this.#add(shard, rowOf(row, revision, revision));
  }

  #add(shard: number, row: Row): void {
    const revisions = {
      revision: movedTo(shard, row.revision),
      createRevision: movedTo(shard, row.createRevision),
    };
    const leased = row.lease === undefined ? row : { ...row, lease: movedTo(shard, row.lease) };
    try {
      this.#childOf(shard).add(rowOf(leased, revisions.revision, revisions.createRevision));
    } catch (error) {
      if (!(error instanceof SqliteError && error.isConstraint)) throw error;
      const key = isHidden(row.key) ? "the name of a queue" : `the key ${shownValue(row.key)}`;
      this.#parent.survey.addProblem(
        `--rename-queue would use ${key} twice; choose a name that is not in use`,
      );
    }
  }

  #childOf(shard: number): BackupBuilder {
    return must(this.#children.get(shard), "the rows of a parent belong to its children");
  }
}
