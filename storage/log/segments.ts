/** The segments of an open log, and reading entries from them. */

import { must } from "../../server/base/assert.ts";
import type { LogEntry, Index } from "../../server/raft/entry.ts";
import { readFully, type Disk } from "../disk/disk.ts";
import { LogDamaged } from "./damage.ts";
import { decodeRun } from "./record.ts";
import { closeSegment, verify } from "./recovery.ts";
import { readWhole } from "./segment.ts";
import {
  emptyTable,
  scanRecords,
  type BegunScan,
  type Segment,
  type SegmentTable,
} from "./segment-scan.ts";

/**
 * Maximum old segments that stay open with their tables. Each follower that lags behind reads one segment after the
 * other.
 */
const openMax = 2;

export interface ReadLimits {
  readonly through: Index;
  readonly bytesMax: number;
  /** The first entry is returned even if it exceeds `bytesMax`. */
  readonly isFirst: boolean;
}

/** Invariant: there is at least one segment, and each one continues the one before. */
export class Segments {
  readonly #disk: Disk;
  readonly #all: Segment[];
  /** Old segments that are open. The last one was used last. */
  #open: Segment[] = [];
  /** The segment that `scrub` has verified in part. */
  #begun: (BegunScan & { readonly segment: Segment }) | null = null;

  constructor(disk: Disk, all: readonly Segment[]) {
    this.#disk = disk;
    this.#all = [...all];
  }

  /** Oldest first. */
  get all(): readonly Segment[] {
    return this.#all;
  }

  get first(): Segment {
    return must(this.#all[0], "a log has a segment");
  }

  /** The only segment that is written to. It stays open. */
  get last(): Segment {
    return must(this.#all[this.#all.length - 1], "a log has a segment");
  }

  /** Adds a new last segment. */
  add(segment: Segment): void {
    this.#open.push(this.last);
    this.#all.push(segment);
    this.#closeOld();
  }

  removeFirst(): void {
    const removed = this.#all.shift();
    this.#open = this.#open.filter((segment) => segment !== removed);
    if (this.#begun?.segment === removed) this.#begun = null;
  }

  removeLast(): void {
    this.#all.pop();
    this.#begun = null;
    this.#open = this.#open.filter((segment) => segment !== this.last);
  }

  /** The segment that has the entry. */
  holding(at: Index): Segment {
    const found = this.#all.findLast((segment) => segment.header.firstIndex <= at);
    return must(found, "a segment holds the entry");
  }

  /** Opens and verifies the segment if necessary. Throws `LogDamaged`. */
  table(segment: Segment): SegmentTable {
    segment.file ??= this.#disk.open(segment.path, "readWrite");
    if (segment.table === null) {
      const next = this.#all[this.#all.indexOf(segment) + 1];
      const begun = this.#begun?.segment === segment ? this.#begun : undefined;
      if (begun !== undefined) this.#begun = null;
      const verified = verify(segment, next, { begun });
      if (!verified.ok) throw new LogDamaged(verified.damage);
    }
    if (segment !== this.last) {
      this.#open = [...this.#open.filter((other) => other !== segment), segment];
      this.#closeOld();
    }
    return must(segment.table, "a verified segment has a table");
  }

  #closeOld(): void {
    while (this.#open.length > openMax) closeSegment(must(this.#open.shift(), "a segment is open"));
  }

  /** The oldest segment that was not verified since the start. */
  get unverified(): Segment | undefined {
    return this.#all.find((segment) => !segment.isVerified && segment !== this.last);
  }

  /** Verifies `unverified`, or a further part of it until `isOver`. Returns "done" if there is none. Throws `LogDamaged`. */
  scrub(isOver = (): boolean => false): "more" | "done" {
    const segment = this.unverified;
    if (segment === undefined) return "done";
    segment.file ??= this.#disk.open(segment.path, "readWrite");
    if (this.#begun?.segment !== segment) {
      this.#begun = { segment, bytes: readWhole(segment.file), table: emptyTable() };
    }
    const { offsets } = this.#begun.table;
    while (scanRecords(this.#begun, segment.header, offsets.length + 1) === "enough") {
      if (isOver()) return "more";
    }
    this.table(segment);
    return "more";
  }

  /** Reads entries from `from` on, at most up to the end of its segment. Throws `LogDamaged`. */
  read(from: Index, { through, bytesMax, isFirst }: ReadLimits): LogEntry[] {
    const segment = this.holding(from);
    const table = this.table(segment);
    const { firstIndex, chain: firstChain, salt } = segment.header;
    const start = from - firstIndex;
    const last = Math.min(through - firstIndex, table.offsets.length - 1);
    const offsetOf = (position: number): number => table.offsets[position] ?? table.end;
    let end = isFirst ? start + 1 : start;
    while (end <= last && offsetOf(end + 1) - offsetOf(start) <= bytesMax) end++;
    const bytes = Buffer.alloc(offsetOf(end) - offsetOf(start));
    readFully(must(segment.file, "a segment with a table is open"), offsetOf(start), bytes);
    const chains: number[] = [];
    for (let position = start; position < end; position++) {
      chains.push(
        position === 0 ? firstChain : must(table.chains[position - 1], "each record has a chain"),
      );
    }
    const run = { firstIndex: from, salt, chains };
    const { entries, damagedAt } = decodeRun(bytes, run);
    if (damagedAt !== null) {
      const detail = "a record is damaged that was valid before";
      const offset = offsetOf(start) + damagedAt;
      const firstLost = from + entries.length;
      const place = { offset, segment: firstIndex, firstLost };
      throw new LogDamaged({ path: segment.path, detail, ...place });
    }
    return entries;
  }

  close(): void {
    for (const { file } of this.#all) file?.close();
  }
}
