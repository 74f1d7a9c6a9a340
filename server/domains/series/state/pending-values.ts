/**
 * Values that are not merged into the rows of their series yet.
 *
 * A row costs as much as dozens of values, so a value must not change a row of its own. Values are appended in blocks
 * to a buffer tree (Arge, 1995), which collects those of each series until a merge is worth its rows:
 *
 *     command ─► root     ▒▒▒▒▒▒               blocks with values of all series
 *                         ┌──┴───┐
 *                branches ▒▒▒    ▒▒▒▒          each has a range of names
 *                       ┌─┴─┐  ┌─┴─┐
 *                leaves ▒▒  ▒  ▒▒▒ ▒ ─► merge  about 30 series, with about 70 values of each
 *
 * Each *part* of the tree has blocks. If the root is full, a command also takes a slice, which empties one full part:
 *
 * - A branch appends its values to its children. If a child is full, the slice goes to that child instead.
 * - A leaf merges its values into their series. If it has too many series, it is split instead.
 *
 * A branch with too many children is split when it is emptied, so the tree grows at its root, like a B-tree. A deeper
 * part has older values. A read adds the values of one path to the rows of the series (`pending-reading.ts`).
 *
 * The tree consists of ordinary rows (`tree-rows.ts`), and nothing of it stays in memory between commands. Its shape
 * depends only on the log. So the limits in this file are part of the replicated state: a change needs a feature.
 */

import type { KeyRange } from "../../../state/commands/key-range.ts";
import type { Index } from "../../../raft/entry.ts";
import type { Rows } from "../../../state/rows/rows.ts";
import { packName, unpackName, type PackedName } from "./packed.ts";
import type { SeriesMerge } from "./series-merge.ts";
import {
  blockKey,
  blockOfPart,
  branchKey,
  childrenOfPart,
  childWithName,
  packChildren,
  packTreeTop,
  runsOfChildren,
  runsOfPart,
  treeKey,
  treeTopOf,
  type TreePart,
} from "./tree-rows.ts";
import {
  blocksOfRuns,
  countInRuns,
  isRunBetween,
  joinBlocks,
  joinRuns,
  nameOfRun,
  valuesInRuns,
  type ValueRun,
} from "./value-blocks.ts";

export interface TreeLimits {
  /** An average branch is full with this many values. */
  readonly branchValues: number;
  /** An average leaf is full with this many values. */
  readonly leafValues: number;
  /** An average part is also full with this many bytes, which long names can take. */
  readonly partBytes: number;
  readonly childrenMax: number;
  readonly leafSeriesMax: number;
  /** A slice merges no further series after it has changed this many rows. */
  readonly mergedRowsMax: number;
}

/** The limits of every node. Tests use smaller ones, to get a deep tree from few values. */
export const treeLimits: TreeLimits = {
  branchValues: 8_192,
  leafValues: 2_048,
  partBytes: 512 << 10,
  childrenMax: 64,
  leafSeriesMax: 40,
  mergedRowsMax: 400,
};

/** A smaller block is continued by the next one, so that small commands do not make a row each. */
const blockBytesMin = 2 << 10;
/** A command takes one more slice for each such share by which the root is too full. So the slices keep up with any load. */
const slicesPerFill = 4;

const firstName = "" as PackedName;

/** The tree, while one command changes it. */
export class PendingValues {
  readonly #rows: Rows;
  readonly #revision: Index;
  readonly #limits: TreeLimits;
  #nextId = 0;

  constructor(rows: Rows, revision: Index, limits: TreeLimits) {
    this.#rows = rows;
    this.#revision = revision;
    this.#limits = limits;
  }

  add(runs: readonly ValueRun[], merge: SeriesMerge): void {
    let root = this.#append(this.#readRoot() ?? this.#newLeaf(firstName), runs);
    for (let slices = 0; slices <= slicesPerFill * (this.#fill(root) - 1); slices++) {
      const parts = this.#runSlice(root, merge);
      root = parts.length === 1 ? (parts[0] as TreePart) : this.#newBranch(parts);
    }
    this.#writeRoot(root);
  }

  /** Deletes the values of all series whose names are in `names`. */
  remove(names: KeyRange): void {
    const root = this.#readRoot();
    if (root === null) return;
    const [rest] = this.#without(root, packName(names.start), packName(names.end));
    if (rest === undefined) this.#rows.remove(treeKey);
    else this.#writeRoot(rest);
  }

  // ------------------------------------------------------------------ slices

  /**
   * At least 1 if the part is full. Parts hold from half to one and a half times the average, depending on their id.
   * Otherwise an even load would fill all of them at the same time.
   */
  #fill({ id, isLeaf, values, bytes }: TreePart): number {
    const { leafValues, branchValues, partBytes } = this.#limits;
    const size = 0.5 + (Math.imul(id, 0x9e3779b9) >>> 0) / 2 ** 32;
    return Math.max(values / (isLeaf ? leafValues : branchValues), bytes / partBytes) / size;
  }

  /** Empties a full part, or one below it. Returns the parts that replace it in its parent. */
  #runSlice(part: TreePart, merge: SeriesMerge): TreePart[] {
    if (part.isLeaf) return this.#emptyLeaf(part, merge);
    const children = childrenOfPart(this.#rows, part);
    const at = children.findIndex((child) => this.#fill(child) >= 1);
    if (at < 0) return this.#emptyBranch(part, children);
    children.splice(at, 1, ...this.#runSlice(children[at] as TreePart, merge));
    this.#put(branchKey(part.id), packChildren(children));
    return [part];
  }

  #emptyBranch(branch: TreePart, before: readonly TreePart[]): TreePart[] {
    const shares = runsOfChildren(before, runsOfPart(this.#rows, branch));
    const children = before.map((child, at) => {
      const runs = shares[at] as ValueRun[];
      // Higher in the tree, few runs have equal names.
      return this.#append(child, child.isLeaf ? joinRuns(runs) : runs);
    });
    const [own = [], ...others] = evenPieces(children, this.#limits.childrenMax);
    this.#put(branchKey(branch.id), packChildren(own));
    return [this.#cleared(branch), ...others.map((piece) => this.#newBranch(piece))];
  }

  #emptyLeaf(leaf: TreePart, merge: SeriesMerge): TreePart[] {
    const { leafSeriesMax, mergedRowsMax } = this.#limits;
    const series = [...Map.groupBy(runsOfPart(this.#rows, leaf), nameOfRun)];
    const empty = this.#cleared(leaf);
    if (series.length > leafSeriesMax) {
      series.sort(([a], [b]) => (a < b ? -1 : 1));
      return evenPieces(series, leafSeriesMax).map((piece, at) => {
        const runs = joinRuns(piece.flatMap(([, own]) => own));
        return this.#append(at === 0 ? empty : this.#newLeaf(nameOfRun(runs[0] as ValueRun)), runs);
      });
    }
    // If not all series fit into the slice, those with the most values make the most room.
    series.sort(([, a], [, b]) => countInRuns(b) - countInRuns(a));
    let rows = 0;
    const left = series.flatMap(([name, runs]) => {
      if (rows >= mergedRowsMax) return runs;
      rows += merge.add(unpackName(name), valuesInRuns(runs));
      return [];
    });
    return [this.#append(empty, left)];
  }

  /** Deletes the values of a range of names. Returns the part, or nothing if it has become empty. */
  #without(part: TreePart, start: PackedName, end: PackedName): TreePart[] {
    const rest = this.#withoutOwn(part, start, end);
    const before = childrenOfPart(this.#rows, part);
    const [first, last] = [childWithName(before, start), childWithName(before, end)];
    const children = before.flatMap((child, at) =>
      at < first || at > last ? [child] : this.#without(child, start, end),
    );
    if (children.length > 0) {
      this.#put(branchKey(part.id), packChildren(children));
      return [rest];
    }
    if (!part.isLeaf) this.#rows.remove(branchKey(part.id));
    return rest.values === 0 ? [] : [{ ...rest, isLeaf: true }];
  }

  /**
   * Packs the other values into new blocks. If each block kept its place, series that are added and deleted in turn would
   * leave more and more empty blocks in a part that never becomes full.
   */
  #withoutOwn(part: TreePart, start: PackedName, end: PackedName): TreePart {
    const runs = runsOfPart(this.#rows, part);
    const kept = runs.filter((run) => !isRunBetween(run, start, end));
    return kept.length === runs.length ? part : this.#append(this.#cleared(part), kept);
  }

  // ------------------------------------------------------------------ rows

  #readRoot(): TreePart | null {
    const top = treeTopOf(this.#rows);
    this.#nextId = top?.nextId ?? 0;
    return top?.root ?? null;
  }

  #writeRoot(root: TreePart): void {
    this.#put(treeKey, packTreeTop({ nextId: this.#nextId, root }));
  }

  #newLeaf(from: PackedName): TreePart {
    return { from, id: this.#nextId++, isLeaf: true, blocks: 0, values: 0, bytes: 0 };
  }

  #newBranch(children: readonly TreePart[]): TreePart {
    const branch = { ...this.#newLeaf((children[0] as TreePart).from), isLeaf: false };
    this.#put(branchKey(branch.id), packChildren(children));
    return branch;
  }

  /** Deletes the blocks of the part. */
  #cleared(part: TreePart): TreePart {
    for (let at = 0; at < part.blocks; at++) this.#rows.remove(blockKey(part.id, at));
    return { ...part, blocks: 0, values: 0, bytes: 0 };
  }

  #append(part: TreePart, runs: readonly ValueRun[]): TreePart {
    let { blocks, bytes } = part;
    for (let block of blocksOfRuns(runs)) {
      bytes += block.byteLength;
      const isSmall = blocks > 0 && block.byteLength < blockBytesMin;
      const last = isSmall ? blockOfPart(this.#rows, part, blocks - 1) : null;
      if (last !== null && last.byteLength < blockBytesMin) {
        block = joinBlocks([last, block]);
        blocks--;
      }
      this.#put(blockKey(part.id, blocks++), block);
    }
    return { ...part, blocks, values: part.values + countInRuns(runs), bytes };
  }

  #put(key: string, value: Uint8Array): void {
    this.#rows.put({ key, value, contentType: null }, this.#revision);
  }
}

/** Cuts `items` into as few pieces of at most `lengthMax` items as possible, all of about equal length. */
function evenPieces<Item>(items: readonly Item[], lengthMax: number): Item[][] {
  const count = Math.ceil(items.length / lengthMax);
  const border = (at: number): number => Math.floor((at * items.length) / count);
  return Array.from({ length: count }, (_, at) => items.slice(border(at), border(at + 1)));
}
