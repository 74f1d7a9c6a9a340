/** The state of the archive that the store has confirmed. A report counts only this state, and no change that waits. */

import type { ArchiveReport } from "../../../server/store/archive.ts";
import { ArchiveDamaged, type Archive } from "../read/archive.ts";
import { nameOfSegment, placeOfBase, type ArchiveBase, type SegmentHead } from "../read/format.ts";
import { basesOf, gapsOf, oldestNeededBy } from "../read/heads.ts";
import { ColdObject } from "../store/object-store.ts";
import { clockToleranceMs } from "./archive-clock.ts";

export class StoredArchive {
  /** The head of the last segment in the store. While the cluster is idle, its points are newer than the stored ones. */
  head: SegmentHead;
  readonly #archive: Archive;
  /** The store has lost objects while this segment was open, so only later bases count. */
  #lostAt = 0;
  #probes = 0;

  constructor(archive: Archive, head: SegmentHead) {
    this.head = head;
    this.#archive = archive;
  }

  /** A restore has every write that was acknowledged before this time. Null if the store has no state to restore. */
  get coveredMs(): number | null {
    const { keyspaces } = this.head;
    const timesMs = keyspaces.map(({ point, settings }) => point?.startMs ?? settings?.createdMs);
    if (keyspaces.length === 0 || this.needsLost() || timesMs.includes(undefined)) return null;
    return Math.min(...timesMs.map((ms) => ms ?? 0));
  }

  /** Whether a keyspace still depends on a base from before the store lost objects. */
  needsLost(keyspaces = this.head.keyspaces): boolean {
    const bases = basesOf({ keyspaces });
    return bases.some(({ name }) => (placeOfBase(name)?.sequence ?? 0) < this.#lostAt);
  }

  figuresAt(nowMs: number): Pick<ArchiveReport, "gap" | "isEmpty" | "lagMs"> {
    const { coveredMs } = this;
    // A point in the future, from a wrong clock, has no known age.
    if (coveredMs === null || coveredMs > nowMs + clockToleranceMs)
      return { isEmpty: true, lagMs: nowMs };
    const gap = gapsOf(this.head).at(-1);
    return { lagMs: Math.max(0, nowMs - coveredMs), ...(gap && { gap }) };
  }

  /**
   * Reads one byte of the oldest and the newest segment that are needed, of the oldest base, and of one base in turn.
   * A store that was emptied lacks one of the two oldest objects. Resolves to the number of lost ones.
   */
  async probe(): Promise<number> {
    const { head } = this;
    const bases = basesOf(head).sort((a, b) => a.madeMs - b.madeMs);
    const probed = this.#probes++ % bases.length;
    if (bases.length === 0 || this.needsLost()) return 0;
    const names = new Set(
      bases.filter((_, at) => at === 0 || at === probed).map(({ name }) => name),
    );
    const sequences = new Set([Math.max(1, oldestNeededBy(head)), head.sequence]);
    // Meanwhile, new bases may let the archiver delete an object.
    const isBaseLost = async (name: string): Promise<boolean> =>
      (await this.#isLost(name)) && basesOf(this.head).some((base) => base.name === name);
    const isSegmentLost = async (sequence: number): Promise<boolean> =>
      (await this.#isLost(nameOfSegment(sequence))) && sequence >= oldestNeededBy(this.head);
    const reads = [...Array.from(names, isBaseLost), ...Array.from(sequences, isSegmentLost)];
    return (await Promise.all(reads)).filter(Boolean).length;
  }

  /** An object in a cold storage class cannot be restored at once either. */
  async #isLost(name: string): Promise<boolean> {
    try {
      return (await this.#archive.store.readPart(name, 0, 1)) === null;
    } catch (error) {
      if (error instanceof ColdObject) return true;
      throw error;
    }
  }

  /** Lists all objects that the newest points need. Resolves to the number of lost ones. */
  async countLost(): Promise<number> {
    const { head } = this;
    const bases = basesOf(head);
    if (bases.length === 0 || this.needsLost()) return 0;
    return this.#archive.missingCount(bases, Math.max(1, oldestNeededBy(head)), head.sequence);
  }

  /** Reads the bases of the newest points, and compares their checksums. Resolves to the number of damaged ones. */
  async countDamaged(signal: AbortSignal): Promise<number> {
    const damaged: string[] = [];
    // A head names a base in its feed and in its point.
    const bases = new Map(basesOf(this.head).map((base) => [base.name, base]));
    for (const base of this.needsLost() ? [] : bases.values())
      if (await this.#isDamaged(base, signal)) damaged.push(base.name);
    // Meanwhile, the archiver may have replaced a base, or have begun to.
    if (this.needsLost()) return 0;
    return damaged.filter((name) => basesOf(this.head).some((base) => base.name === name)).length;
  }

  async #isDamaged(base: ArchiveBase, signal: AbortSignal): Promise<boolean> {
    try {
      if (!signal.aborted)
        for await (const _ of this.#archive.partsOf(base)) if (signal.aborted) break;
      return false;
    } catch (error) {
      if (error instanceof ArchiveDamaged || error instanceof ColdObject) return true;
      throw error;
    }
  }

  /** From now on, only bases that begin in this segment or a later one count. */
  lostAt(sequence: number): void {
    this.#lostAt = sequence;
  }
}
