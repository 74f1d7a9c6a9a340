/**
 * Moves the parts that 2.0.0 has stored as keys to their hidden rows (`queue-parts.ts`), while the cluster serves.
 *
 * It works like `job-migration.ts`: the operation `migrateParts` is a slice, and the row `partMigrationKey` has the next key to read.
 * That row is empty at the end. The first entry that changes a job writes it, so a new cluster needs no slice.
 *
 * A moved part keeps its content, its deadline and its create revision, which tells when its job has ended. Its revision is that of
 * the slice, because the history needs a change there.
 */

import type { Index } from "../../../raft/entry.ts";
import { afterEveryKey, firstKey } from "../../../state/commands/key-range.ts";
import { firstKeysIn, type RowReader, type Rows } from "../../../state/rows/rows.ts";
import { isSliceDue, migrationKey, migrationRow, sliceLimits } from "./job-migration.ts";
import { isAddress } from "./part-addresses.ts";
import type { QueueParts } from "./queue-parts.ts";

export const partMigrationKey = "\0part-migration";

export const isMovingParts = (rows: RowReader): boolean =>
  rows.get(partMigrationKey)?.value.length !== 0;

/** No row tells an upgraded store from a new one, so each replica notes whether it has seen keys before the feature. */
class Upgrade {
  hadKeys = false;
}

export function noteStateWithoutParts(rows: RowReader): void {
  const upgrade = rows.memos?.of(Upgrade);
  if (upgrade?.hadKeys === false)
    upgrade.hadKeys = firstKeysIn(rows, { start: firstKey, end: afterEveryKey }, 1).length > 0;
}

/** A new store needs no slice before its first job. An upgraded store may have settings although it has never had a job. */
export const isPartSliceDue = (rows: RowReader): boolean =>
  isMovingParts(rows) &&
  (rows.memos?.of(Upgrade).hadKeys === true ||
    rows.revisions(partMigrationKey) !== null ||
    rows.revisions(migrationKey) !== null ||
    isSliceDue(rows));

export interface PartSlice {
  /** The rows for the position of the migration. */
  readonly unwatched: Rows;
  readonly revision: Index;
  /** Maximum number of addresses to look at. */
  readonly partsMax: number;
}

export function migrateParts(parts: QueueParts, slice: PartSlice): void {
  const { unwatched, revision, partsMax } = slice;
  const position = unwatched.get(partMigrationKey);
  if (position?.value.length === 0) return;
  const start = position === null ? firstKey : new TextDecoder().decode(position.value);
  const { addresses, next } = addressesFrom(parts, start, partsMax);
  let [at, bytes] = [0, 0];
  for (; at < addresses.length && bytes < sliceLimits.valueBytes; at++) {
    // A rehearsal does not know the bytes of the values that it lacks, so it asks for a growing number of them.
    if ((unwatched.rehearsal?.missedCount ?? 0) > 32 + 4 * at) break;
    bytes += parts.hide(addresses[at] as string, revision);
  }
  unwatched.put({ ...migrationRow(addresses[at] ?? next), key: partMigrationKey }, revision);
}

/** `next` is empty after the last key. */
function addressesFrom(
  rows: RowReader,
  start: string,
  countMax: number,
): { readonly addresses: string[]; readonly next: string } {
  const addresses: string[] = [];
  const options = { reverse: false, keysOnly: true, indexOnly: true, onlyKeys: true };
  let count = 0;
  for (const { key } of rows.scan({ start, end: afterEveryKey }, options)) {
    const mayBePart = isAddress(key);
    if (count++ === sliceLimits.keys || (mayBePart && addresses.length === countMax))
      return { addresses, next: key };
    if (mayBePart) addresses.push(key);
  }
  return { addresses, next: "" };
}
