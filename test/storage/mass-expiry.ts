/** A million random keys expire, with the real database and the real choice of flushes. No clock takes part. */

import { hash } from "node:crypto";
import { defaultLimits } from "../../server/limits.ts";
import type { Applier, ApplierOptions } from "../../server/replica/loop/applier.ts";
import type { Scene } from "./store-scene.ts";

export const massKeys = 1_000_000;
/** Number of different deadlines. One entry expires the keys of each. */
const steps = massKeys / defaultLimits.expiredPerEntry;
const putsAtOnce = 8;

/** `scale` divides the number of keys. */
export function fillExpiring(scene: Scene, scale: number): void {
  const value = new Uint8Array(100);
  scene.bringIntoForce(["unlimited-expiry"]);
  scene.store.resize(32);
  for (let step = 1; step <= steps; step++) {
    for (let first = 0; first < massKeys / steps / scale; first += putsAtOnce) {
      const then = Array.from({ length: putsAtOnce }, (_, at) => {
        const key = hash("md5", `${step} ${first + at}`).slice(0, 16);
        return { op: "put", key, value, contentType: null, ttlMs: step } as const;
      });
      scene.do({ op: "transaction", conditions: [], then, otherwise: [] });
    }
    // A flush sorts its rows by key, so the table has only roughly the order of the deadlines.
    if (step % 50 === 0) scene.store.sync();
  }
  scene.store.resize(defaultLimits.flushFactor);
}

/** `scale` divides the limits. Returns the size of the write-ahead log at each checkpoint. */
export function expireAll(scene: Scene, scale: number, UsedApplier: typeof Applier): number[] {
  const { store } = scene;
  const sizes: number[] = [];
  store.syncSome = () => {
    sizes.push(store.unsyncedBytes);
    return store.sync();
  };
  let timeMs = 0;
  const applier = new UsedApplier({
    clock: { monotonicMs: () => 0 },
    machine: store,
    limits: {
      ...defaultLimits,
      flushBytes: defaultLimits.flushBytes / scale,
      flushChanges: defaultLimits.flushChanges / scale,
      flushPages: defaultLimits.flushPages / scale,
      checkpointBytes: defaultLimits.checkpointBytes / scale,
      flushRows: Infinity,
    },
    raft: {
      log: { appliedIndex: 0, commitIndex: 0, stableIndex: 0 },
      toApply: () => [{ ...scene.commandEntry({ op: "expire" }), timeMs: ++timeMs }],
      applied: () => {},
    },
    disk: {
      own: "ok",
      freeBytes: Infinity,
      neededBytes: 0,
      checkpointBytesMax: Infinity,
      foundRoom: () => {},
    },
    checksums: { note: () => {} },
    answer: () => {},
    synced: () => {},
  } as unknown as ApplierOptions);
  const isDone = (): boolean => timeMs > steps;
  while (!isDone()) applier.run();
  store.flush();
  return [...sizes, store.unsyncedBytes];
}
