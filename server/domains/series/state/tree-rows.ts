/**
 * The rows of the tree of pending values (`pending-values.ts`). All fields are those of `packed.ts`.
 *
 * | key | value |
 * |---|---|
 * | `\0series-tree` | the id of the next new part, and the root. There is no row if the tree is empty |
 * | `\0series-branch/ID` | the children of a branch, in the order of their names |
 * | `\0series-block/ID/NUMBER` | a block of the part (`value-blocks.ts`). The oldest one has the number 0 |
 */

import { assert, must } from "../../../base/assert.ts";
import { firstWhere } from "../../../state/commands/first-where.ts";
import type { RowReader } from "../../../state/rows/rows.ts";
import { PackedReader, PackedWriter, type PackedName } from "./packed.ts";
import { compareRun, runsInBlocks, type ValueRun } from "./value-blocks.ts";

/** A branch or a leaf. Its parent stores this description of it. */
export interface TreePart {
  /** The part has the names from this one up to that of the next child. A first child also has all earlier names. */
  readonly from: PackedName;
  readonly id: number;
  readonly isLeaf: boolean;
  /** The number of the part's own blocks, of the values in them, and of their bytes. */
  readonly blocks: number;
  readonly values: number;
  readonly bytes: number;
  /** The branch from which this description was read. It is not stored. */
  readonly parent?: TreePart | undefined;
}

export interface TreeTop {
  readonly nextId: number;
  readonly root: TreePart;
}

export const treeKey = "\0series-tree";
export const branchPrefix = "\0series-branch/";
export const blockPrefix = "\0series-block/";
export const branchKey = (id: number): string => `${branchPrefix}${id}`;
export const blockKey = (id: number, number: number): string => `${blockPrefix}${id}/${number}`;

function writeParts(writer: PackedWriter, parts: readonly TreePart[]): void {
  for (const { from, id, isLeaf, blocks, values, bytes } of parts) {
    writer.name(from).count(id).count(Number(isLeaf)).count(blocks).count(values).count(bytes);
  }
}

const readPart = (reader: PackedReader, parent?: TreePart): TreePart => ({
  from: reader.name(),
  id: reader.count(),
  isLeaf: reader.count() === 1,
  blocks: reader.count(),
  values: reader.count(),
  bytes: reader.count(),
  parent,
});

export const packTreeTop = ({ nextId, root }: TreeTop): Uint8Array =>
  PackedWriter.pack((writer) => writeParts(writer.count(nextId), [root]));

export const packChildren = (children: readonly TreePart[]): Uint8Array =>
  PackedWriter.pack((writer) => writeParts(writer, children));

/** Null if the tree is empty. */
export function treeTopOf(rows: RowReader): TreeTop | null {
  const row = rows.get(treeKey);
  if (row === null) return null;
  const reader = new PackedReader(row.value);
  return { nextId: reader.count(), root: readPart(reader) };
}

/** A leaf has no children. */
export function childrenOfPart(rows: RowReader, part: TreePart): TreePart[] {
  const { id, isLeaf } = part;
  if (isLeaf) return [];
  for (let above = part.parent; above !== undefined; above = above.parent)
    assert(above.id !== id, "a branch is not its own descendant");
  const reader = new PackedReader(must(rows.get(branchKey(id)), "a branch has a row").value);
  const children = [readPart(reader, part)];
  while (!reader.isAtEnd) children.push(readPart(reader, part));
  return children;
}

export const blockOfPart = (rows: RowReader, { id }: TreePart, number: number): Uint8Array =>
  must(rows.get(blockKey(id, number)), "a block of the tree has a row").value;

/** The runs in the part's own blocks, the oldest first: of all series, or of the series `only`. */
export function runsOfPart(rows: RowReader, part: TreePart, only?: PackedName): ValueRun[] {
  const blocks: Uint8Array[] = [];
  for (let at = 0; at < part.blocks; at++) blocks.push(blockOfPart(rows, part, at));
  return runsInBlocks(blocks, only);
}

/** The position of the child that has this name. */
export const childWithName = (children: readonly TreePart[], name: PackedName): number =>
  firstWhere(children.length - 1, (at) => (children[at + 1] as TreePart).from > name);

/** The runs of each child. */
export function runsOfChildren(
  children: readonly TreePart[],
  runs: readonly ValueRun[],
): ValueRun[][] {
  const shares = children.map((): ValueRun[] => []);
  for (const run of runs) {
    const isAfter = (at: number): boolean =>
      compareRun(run, (children[at + 1] as TreePart).from) < 0;
    shares[firstWhere(children.length - 1, isAfter)]?.push(run);
  }
  return shares;
}
