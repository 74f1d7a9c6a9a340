/**
 * Deletes the objects that no kept time needs. It takes two steps, so that a reader can tell a deleted object from a lost one:
 *
 *   1. `firstToKeep` finds the last segment before the kept time. The next heads name it as `first`.
 *   2. When the store has such a head, `removeBefore` deletes the objects that neither that segment nor a later one needs.
 *
 * While the store takes no segment, step 2 does not wait, because the store may be full. Until the next heads arrive, a reader
 * then takes the deleted objects for lost ones.
 */

import type { Archive } from "../read/archive.ts";
import { placeOfBase, type SegmentHead } from "../read/format.ts";
import { basesOf, oldestNeededBy } from "../read/heads.ts";

export async function firstToKeep(
  archive: Archive,
  newest: SegmentHead,
  keptFromMs: number,
): Promise<SegmentHead["first"]> {
  const { before } = await archive.search(newest, ({ timeMs }) => timeMs > keptFromMs);
  // A base in progress needs the segments since its beginning, which no head names yet.
  if (before === null || before.keyspaces.some(({ hasGap }) => hasGap)) return newest.first;
  return { sequence: before.sequence, timeMs: before.timeMs };
}

export async function removeBefore(archive: Archive, firstSequence: number): Promise<void> {
  const first = await archive.headFrom(firstSequence, firstSequence);
  if (first === null) return;
  const oldest = oldestNeededBy(first);
  for await (const sequence of archive.sequences(0)) {
    if (sequence >= oldest) break;
    await archive.remove(sequence);
  }
  const needed = basesOf(first).flatMap(({ name }) => placeOfBase(name) ?? []);
  for (const name of await archive.store.list("base")) {
    const base = placeOfBase(`base/${name}`);
    if (base === null || base.sequence >= first.sequence) continue;
    const isNeeded = needed.some(
      ({ group, sequence }) => group === base.group && sequence <= base.sequence,
    );
    if (!isNeeded) await archive.remove(`base/${name}`);
  }
}
