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
import { rowOf, type NewRow, type RowReader, type Rows } from "../../server/state/rows/rows.ts";
import { packedPageWith } from "../../server/domains/series/state/bucket-page.ts";
import { unpackName } from "../../server/domains/series/state/packed.ts";
import { SeriesMerge } from "../../server/domains/series/state/series-merge.ts";
import {
  childrenOfPart,
  runsOfPart,
  treeTopOf,
  type TreePart,
} from "../../server/domains/series/state/tree-rows.ts";
import {
  joinRuns,
  nameOfRun,
  valuesInRuns,
} from "../../server/domains/series/state/value-blocks.ts";
import { shownValue } from "../../server/store/failure.ts";
import { closeQuietly } from "../../storage/disk/closing-on-error.ts";
import { logPreallocateBytes } from "../../storage/log/raft-log.ts";
import { BackupBuilder } from "../../storage/snapshots/backup-builder.ts";
import type { BackupHead, BackupReader } from "../../storage/snapshots/backup-file.ts";
import { SqliteError, type SqliteDriver } from "../../storage/sqlite/port.ts";
import { fileBytes } from "../../storage/tables/schema.ts";
import type { ShardSize } from "../directory/restore-room.ts";
import { movedTo, placesOfHidden, type Parent } from "./hidden-rules.ts";
import { shardIn } from "./split-plan.ts";

export interface ChildFile extends ShardSize {
  readonly shard: number;
  readonly path: string;
  readonly revision: number;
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
    for (const _ of split.mergePendingValues()) await afterStep(rowCount);
    split.finish();
    const indexBytes = source.fieldIndexBytes / factor;
    return [...children].map(([shard, child]) => ({
      shard,
      path: pathOf(shard),
      bytes: fileBytes(pathOf(shard)),
      replicaBytes: withIndexes(child.replicaBytes, indexBytes) + logPreallocateBytes,
      revision: movedTo(shard, head.applied.appliedIndex),
    }));
  } finally {
    closeQuietly([...children.values()]);
  }
}

/** While a node builds indexes, it keeps room for a checkpoint in which each new row may change a page of the database. */
function withIndexes(replicaBytes: number, indexBytes: number): number {
  if (indexBytes === 0) return replicaBytes;
  const bytes = replicaBytes + indexBytes;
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

  constructor(parent: Parent, children: ReadonlyMap<number, BackupBuilder>) {
    this.#parent = parent;
    this.#children = children;
  }

  addRow(stored: Row): void {
    const { plan, survey } = this.#parent;
    if (isHidden(stored.key)) {
      for (const [shard, row] of placesOfHidden(stored, this.#parent)) this.#add(shard, row);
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

  /** A block of pending values mixes the series of all children. Yields after each part of their tree. */
  *mergePendingValues(): Generator<void> {
    const get = (key: string) => this.#parent.source.get(key);
    const rows: RowReader = { get, revisions: get, scan: () => [] };
    const top = treeTopOf(rows);
    if (top !== null) yield* this.#mergePart(rows, top.root);
  }

  /** A deeper part has older values. */
  *#mergePart(rows: RowReader, part: TreePart): Generator<void> {
    for (const deeper of childrenOfPart(rows, part)) yield* this.#mergePart(rows, deeper);
    for (const run of joinRuns(runsOfPart(rows, part))) {
      const name = unpackName(nameOfRun(run));
      this.#mergeIn(shardIn(this.#parent.plan.layout, name)).add(name, valuesInRuns([run]));
    }
    yield;
  }

  #mergeIn(shard: number): SeriesMerge {
    const child = this.#childOf(shard);
    const rows: Pick<Rows, "get" | "scan" | "put"> = {
      get: (key) => child.get(key),
      // A merge scans only for outdated pages, and no page is outdated at the time 0.
      scan: () => [],
      put: (row) => {
        child.remove(row.key);
        this.#addNew(shard, row);
        return null;
      },
    };
    const revision = this.#parent.source.head.applied.appliedIndex;
    return new SeriesMerge(rows as Rows, { revision, nowMs: 0, pageWith: packedPageWith });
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
