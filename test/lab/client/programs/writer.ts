/** A program that changes keys for the readers of other programs. */

import type { CommittedChange, CommittedChanges } from "../../../../lab/state/changes.ts";
import type { ClientScene } from "../scene.ts";

/** Changes the keys `0` to `3` below `prefix` until the run is over. No value occurs twice. */
export function keepWriting(scene: ClientScene, prefix: string): Promise<void> {
  const kv = scene.connect();
  let count = 0;
  const anyKey = (): string => prefix + scene.random.below(4);
  const put = (key: string) => ({ op: "put", key, value: `value ${++count}` }) as const;
  const writes: readonly (() => Promise<unknown>)[] = [
    () => kv.put(anyKey(), `value ${++count}`),
    () => kv.put(anyKey(), `value ${++count}`, { ttl: "2s" }),
    () => kv.delete(anyKey()),
    () =>
      kv
        .txn()
        .do(put(`${prefix}0`), put(`${prefix}1`), put(`${prefix}2`))
        .commit(),
  ];
  return scene.repeat(scene.random.pick([500, 5_000]), () =>
    scene.ending(`a write below ${prefix}`, scene.random.pick(writes)()),
  );
}

/** Returns the next revision that changes keys with this prefix, and its changes. Returns null if there is none. */
export function nextChanges(
  history: CommittedChanges,
  prefix: string,
  after: number,
): { readonly revision: number; readonly changes: CommittedChange[] } | null {
  for (let revision = after + 1; history.has(revision); revision++) {
    const changes = history.of(revision).filter(({ key }) => key.startsWith(prefix));
    if (changes.length > 0) return { revision, changes };
  }
  return null;
}
