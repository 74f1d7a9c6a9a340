/**
 * Visits pages of a file without blocking. Each visit may add further visits. A cached page is visited at once, and the
 * others are fetched in parallel. The newest visit comes first, so that few visits wait in memory.
 */

import type { Buffer } from "node:buffer";

/** Pages count from 1. Their bytes are valid until the next call. A page beyond the end of the file has no bytes. */
export interface PageSource {
  /** Null if the page has to be fetched. */
  cached(page: number): Buffer | null;
  /** Fetches `count` pages. Calls `done` later with the first one, or with null if the read fails or hangs. */
  fetch(page: number, count: number, done: (bytes: Buffer | null) => void): void;
  /** Calls `run` after other work. */
  later(run: () => void): void;
}

interface Visit {
  readonly page: number;
  readonly read: ((bytes: Buffer) => void) | null;
  readonly count: number;
}

/** Maximum visits of one walk that wait for the disk, so that a small walk does not wait for all of a large one. */
const inFlightMax = 96;
/** Visits before other work gets a turn: about 2 ms. */
const sliceVisits = 1_024;
/** Enough for the largest deletion. It also ends a walk through damaged pages that form a circle. */
const visitsMax = 200_000;

export class PageWalk {
  readonly #source: PageSource;
  readonly #visits: Visit[] = [];
  #visitsLeft = visitsMax;
  #inFlight = 0;
  #isPaused = false;
  /** A page was not cached. */
  hasMissed = false;
  /** Called at the end, if `run` has returned "more". */
  onEnd: (() => void) | null = null;

  constructor(source: PageSource) {
    this.#source = source;
  }

  get visitCount(): number {
    return visitsMax - this.#visitsLeft;
  }

  /** If `page` is not cached, `count` pages are fetched from it on. */
  visit(page: number, read: Visit["read"] = null, count = 1): void {
    // Page 1 has the schema, and belongs to no other tree.
    if (page > 1 && this.#visitsLeft-- > 0) this.#visits.push({ page, read, count });
  }

  visitHeader(read: Visit["read"]): void {
    this.#visits.push({ page: 1, read, count: 1 });
  }

  /** Visits `page` after all visits that wait now. */
  visitLast(page: number, read: Visit["read"]): void {
    if (page > 1 && this.#visitsLeft-- > 0) this.#visits.unshift({ page, read, count: 1 });
  }

  /** In place of `run`: visits one slice, and fetches nothing. Returns false at the first page that is not cached. */
  isCached(): boolean {
    for (let count = 0; count < sliceVisits; count++) {
      const visit = this.#visits.pop();
      if (visit === undefined) break;
      const bytes = this.#source.cached(visit.page);
      if (bytes === null) return false;
      readPage(visit, bytes);
    }
    return true;
  }

  /** After "more", the walk continues by itself. */
  run(): "more" | "done" {
    for (let count = 0; !this.#isPaused && this.#inFlight < inFlightMax; count++) {
      const visit = this.#visits.pop();
      if (visit === undefined) return this.#inFlight === 0 ? "done" : "more";
      const bytes = this.#source.cached(visit.page);
      if (bytes === null) this.#fetch(visit);
      else readPage(visit, bytes);
      if (count === sliceVisits) this.#pause();
    }
    return "more";
  }

  #fetch(visit: Visit): void {
    this.hasMissed = true;
    this.#inFlight++;
    this.#source.fetch(visit.page, visit.count, (bytes) => {
      this.#inFlight--;
      // After a failure, SQLite shall meet the error soon, and report it.
      if (bytes === null) this.#visitsLeft = this.#visits.length = 0;
      else readPage(visit, bytes);
      this.#continue();
    });
  }

  #pause(): void {
    this.#isPaused = true;
    this.#source.later(() => {
      this.#isPaused = false;
      this.#continue();
    });
  }

  #continue(): void {
    if (this.run() === "done") this.onEnd?.();
  }
}

function readPage({ read }: Visit, bytes: Buffer): void {
  try {
    read?.(bytes);
  } catch {
    // The page is outdated or damaged. SQLite reads the current page, and reports damage.
  }
}
