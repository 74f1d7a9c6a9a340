/** A database whose rows lie in another order than their keys, and walks through a copy of it in memory. */

import { Buffer } from "node:buffer";
import { transactionOf } from "../../server/state/commands/transaction.ts";
import { isPlain } from "../../server/state/keys/fetch-stages.ts";
import type { Need } from "../../server/state/port/prefetch.ts";
import { NeedWalk, type WalkedState } from "../../storage/prefetch/need-walk.ts";
import { PageWalk } from "../../storage/prefetch/page-walk.ts";
import { rootsIn } from "../../storage/prefetch/state-prefetcher.ts";
import { pointerMapOf } from "../../storage/prefetch/tree-page.ts";
import { pageBytes } from "../../storage/tables/schema.ts";
import { driver, type Scene } from "./store-scene.ts";

export const scatteredKey = (nth: number): string =>
  `k/${String(nth).padStart(5, "0")}/é${"-".repeat(40)}`;
export const longKey = (nth: number): string => `long/${nth}/${"x".repeat(2_000)}`;
/** The revision of the grant. */
export const scatteredLease = 2;

/** Of ten rows, the first has the lease and the second expires at 1,000 ms plus its number. Some rows overflow their pages. */
export function fillScattered(scene: Scene, count: number): void {
  scene.bringIntoForce(["unlimited-expiry"]);
  scene.do(transactionOf([], { op: "leaseGrant", ttlMs: 1e9 }));
  for (let step = 0; step < count; step++) {
    const nth = (step * 7_919) % count;
    const value = new Uint8Array(nth % 97 === 0 ? 30_000 : 1_000);
    const end = [{ lease: scatteredLease }, { ttlMs: 1_000 + nth }][nth % 10];
    const put = { op: "put", key: scatteredKey(nth), value, contentType: null, ...end } as const;
    scene.do(transactionOf([], put));
    if (step % 100 === 0) scene.put(longKey(step), "long");
    // A flush sorts its rows.
    if (step % 20 === 0) scene.store.flush();
  }
  scene.store.sync();
}

/** The database at `path` must be closed. */
export function walkedState(path: string): WalkedState {
  const database = driver.open(path);
  const roots = rootsIn(database);
  database.close();
  return { rootOf: (name) => roots.get(name) ?? 0, isGone: () => false, dueDeadlines: () => [] };
}

interface Walked {
  readonly pages: ReadonlySet<number>;
  /** How often the walk has waited for the disk, if all reads in flight end together. */
  readonly passes: number;
  readonly ends: number;
}

/** A copy of `file` without the leaves and overflow pages that are not in `pages`. A read of such a page fails. */
export function withPagesOnly(file: Buffer, pages: ReadonlySet<number>): Buffer {
  const erased = Buffer.from(file);
  for (let page = 2; page * pageBytes <= file.byteLength; page++) {
    const start = (page - 1) * pageBytes;
    const isInner = page === pointerMapOf(page) || file[start] === 2 || file[start] === 5;
    if (!isInner && !pages.has(page)) erased.fill(0xff, start, start + pageBytes);
  }
  return erased;
}

export const walkThrough = (file: Buffer, state: WalkedState, needs: readonly Need[]): Walked =>
  coldWalk(file, (walk) => {
    const needWalk = new NeedWalk(walk, state, 1);
    for (const need of needs.filter(isPlain)) needWalk.add(need);
  });

/** No page of `file` is cached at first. */
export function coldWalk(file: Buffer, begin: (walk: PageWalk) => void): Walked {
  const walked = { pages: new Set<number>(), passes: 0, ends: 0 };
  const pending: (() => void)[] = [];
  const bytesOf = (page: number): Buffer => file.subarray((page - 1) * pageBytes, page * pageBytes);
  const walk = new PageWalk({
    cached: (page) => (walked.pages.has(page) ? bytesOf(page) : null),
    later: (run) => void pending.push(run),
    fetch(page, count, done) {
      pending.push(() => {
        for (let nth = 0; nth < count; nth++) walked.pages.add(page + nth);
        done(bytesOf(page));
      });
    },
  });
  begin(walk);
  walk.onEnd = () => void walked.ends++;
  if (walk.run() === "done") walked.ends++;
  for (; pending.length > 0; walked.passes++) for (const run of pending.splice(0)) run();
  return walked;
}
