/** Reads the tree of pending values (`pending-values.ts`). */

import type { KeyRange } from "../../../state/commands/key-range.ts";
import type { RowReader } from "../../../state/rows/rows.ts";
import { packName, unpackName, type NumberedValue } from "./packed.ts";
import {
  childrenOfPart,
  childWithName,
  runsOfChildren,
  runsOfPart,
  treeTopOf,
  type TreePart,
} from "./tree-rows.ts";
import { isRunBetween, nameOfRun, valuesInRuns, type ValueRun } from "./value-blocks.ts";

/** The pending values of a series, in the order of the log. */
export function pendingValuesOf(rows: RowReader, name: string): NumberedValue[] {
  const packed = packName(name);
  let runs: ValueRun[] = [];
  for (let part = treeTopOf(rows)?.root; part !== undefined;) {
    runs = runsOfPart(rows, part, packed).concat(runs);
    const children = childrenOfPart(rows, part);
    part = children[childWithName(children, packed)];
  }
  return valuesInRuns(runs);
}

/** The first `max` names in `range` that have pending values, in order. */
export function pendingNamesIn(rows: RowReader, range: KeyRange, max: number): string[] {
  const [start, end] = [packName(range.start), packName(range.end)];
  const found: string[] = [];
  /** `above` has the runs of the part's names that are still in its ancestors. */
  const visit = (part: TreePart, above: readonly ValueRun[]): void => {
    const runs = runsOfPart(rows, part)
      .filter((run) => isRunBetween(run, start, end))
      .concat(above);
    if (part.isLeaf) {
      const names = [...new Set(runs.map(nameOfRun))].sort();
      found.push(...names.slice(0, max - found.length).map(unpackName));
      return;
    }
    const children = childrenOfPart(rows, part);
    const shares = runsOfChildren(children, runs);
    const last = childWithName(children, end);
    for (let at = childWithName(children, start); at <= last && found.length < max; at++) {
      visit(children[at] as TreePart, shares[at] as ValueRun[]);
    }
  };
  const top = treeTopOf(rows);
  if (top !== null) visit(top.root, []);
  return found;
}
