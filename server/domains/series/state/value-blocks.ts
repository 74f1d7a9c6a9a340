/**
 * A block holds pending values of many series. It is a sequence of runs, and a run has values of one series:
 *
 *     name, number of values, number of their bytes, the values        (fields of `packed.ts`)
 *
 * The `number` of a value is that of its bucket in the finest level. The runs of one series, and their values, are in
 * the order of the log. Runs are compared and moved as bytes, because making a text of each name takes longer than that.
 */

import type { SeriesValue } from "./series-command.ts";
import { numberedValue } from "./open-buckets.ts";
import {
  packedNameAt,
  PackedReader,
  PackedWriter,
  packName,
  type NumberedValue,
  type PackedName,
} from "./packed.ts";

/** A run within its block. All numbers except `count` are offsets. */
export interface ValueRun {
  readonly block: Uint8Array;
  readonly start: number;
  readonly nameStart: number;
  readonly nameEnd: number;
  readonly count: number;
  readonly valuesStart: number;
  readonly end: number;
}

/** A block ends with the run that reaches this size, and a joined run with the values that reach it. */
const blockBytesMax = 64 << 10;

/** One run for each value of a command. */
export function runsOfCommand(values: readonly SeriesValue[], nowMs: number): ValueRun[] {
  const block = PackedWriter.pack((writer) => {
    for (const value of values) {
      writer.name(packName(value.name)).count(1).sizedValue(numberedValue(value, nowMs));
    }
  });
  return runsInBlocks([block]);
}

/** The runs of all series, or of the series `only`. */
export function runsInBlocks(blocks: Iterable<Uint8Array>, only?: PackedName): ValueRun[] {
  const runs: ValueRun[] = [];
  for (const block of blocks) {
    for (const reader = new PackedReader(block); !reader.isAtEnd;) {
      const start = reader.offset;
      const nameStart = reader.skip(reader.count());
      const nameEnd = reader.offset;
      const isAsked = only === undefined || reader.hasSkipped(only, nameStart);
      const count = reader.count();
      const valuesStart = reader.skip(reader.count());
      if (!isAsked) continue;
      runs.push({ block, start, nameStart, nameEnd, count, valuesStart, end: reader.offset });
    }
  }
  return runs;
}

export function blocksOfRuns(runs: readonly ValueRun[]): Uint8Array[] {
  const blocks: Uint8Array[] = [];
  let next = 0;
  const fill = (writer: PackedWriter): void => {
    while (next < runs.length && writer.length < blockBytesMax) {
      const { block, start, end } = runs[next++] as ValueRun;
      writer.copy(block, start, end);
    }
  };
  while (next < runs.length) blocks.push(PackedWriter.pack(fill));
  return blocks;
}

export const joinBlocks = (blocks: readonly Uint8Array[]): Uint8Array =>
  PackedWriter.pack((writer) => {
    for (const block of blocks) writer.copy(block);
  });

export const nameOfRun = ({ block, nameStart, nameEnd }: ValueRun): PackedName =>
  packedNameAt(block, nameStart, nameEnd);

/** Negative if the name of the run comes before `name`, 0 if they are equal, positive otherwise. */
export function compareRun({ block, nameStart, nameEnd }: ValueRun, name: PackedName): number {
  const length = Math.min(nameEnd - nameStart, name.length);
  for (let at = 0; at < length; at++) {
    const order = (block[nameStart + at] as number) - name.charCodeAt(at);
    if (order !== 0) return order;
  }
  return nameEnd - nameStart - name.length;
}

/** Whether the name of the run is at least `start`, and comes before `end`. */
export const isRunBetween = (run: ValueRun, start: PackedName, end: PackedName): boolean =>
  compareRun(run, start) >= 0 && compareRun(run, end) < 0;

/** Joins the runs of each series, so that its name is stored once. */
export function joinRuns(runs: readonly ValueRun[]): ValueRun[] {
  const block = PackedWriter.pack((writer) => {
    for (const [name, own] of Map.groupBy(runs, nameOfRun)) {
      while (own.length > 0) {
        let [taken, length] = [0, 0];
        for (; taken < own.length && length < blockBytesMax; taken++) {
          const { valuesStart, end } = own[taken] as ValueRun;
          length += end - valuesStart;
        }
        const joined = own.splice(0, taken);
        copyValues(writer.name(name).count(countInRuns(joined)).count(length), joined);
      }
    }
  });
  return runsInBlocks([block]);
}

function copyValues(writer: PackedWriter, runs: readonly ValueRun[]): void {
  for (const { block, valuesStart, end } of runs) writer.copy(block, valuesStart, end);
}

export function valuesInRuns(runs: readonly ValueRun[]): NumberedValue[] {
  const packed = PackedWriter.pack((writer) => copyValues(writer, runs));
  const values: NumberedValue[] = [];
  for (const reader = new PackedReader(packed); !reader.isAtEnd;) values.push(reader.value());
  return values;
}

export const countInRuns = (runs: readonly ValueRun[]): number =>
  runs.reduce((sum, { count }) => sum + count, 0);
