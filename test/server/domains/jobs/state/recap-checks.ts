/** The invariants between the rows that store the recaps of ended jobs. */

import assert from "node:assert/strict";
import type { Row } from "../../../../../server/state/commands/row.ts";
import { partKeyOf } from "../../../../../server/domains/jobs/state/part-addresses.ts";
import {
  recapSettingsIn,
  recapSettingsKey,
  type Recap,
} from "../../../../../server/domains/jobs/state/recaps.ts";
import {
  bytesOfSheet,
  placeOfSheet,
  rangeErasurePrefix,
  recapExcessPrefix,
  recapHeadIn,
  recapHeadPrefix,
  sheetIn,
  sheetPrefix,
  storedBytes,
  type SheetPlace,
} from "../../../../../server/domains/jobs/state/sheet-codec.ts";

export const isOfRecaps = (key: string): boolean =>
  [sheetPrefix, recapHeadPrefix, recapExcessPrefix, rangeErasurePrefix].some((prefix) =>
    key.startsWith(prefix),
  );

export type StoredRecap = Recap & SheetPlace;

/** The recaps in these rows, by their queues and then the oldest first. */
export const recapsIn = (rows: Iterable<Row>): StoredRecap[] =>
  [...rows]
    .filter(({ key }) => key.startsWith(sheetPrefix))
    .sort((a, b) => (a.key < b.key ? -1 : 1))
    .flatMap((row) => sheetIn(row).recaps.map((recap) => ({ ...recap, ...placeOfSheet(row.key) })));

/** Throws unless the heads follow from the sheets, slices are due for each queue above its bound, and each sheet has a deadline. */
export function checkRecaps(stored: ReadonlyMap<string, Row>, { isRenamed = false } = {}): void {
  const [sums, heads] = [new Map<string, number>(), new Map<string, number>()];
  for (const row of stored.values()) {
    const { key } = row;
    if (key.startsWith(recapHeadPrefix)) {
      const [queue, { bytes, hasExcess }] = [key.slice(recapHeadPrefix.length), recapHeadIn(row)];
      heads.set(queue, bytes);
      assert.equal(stored.has(recapExcessPrefix + queue), hasExcess);
      const settings = recapSettingsIn(stored.get(partKeyOf(recapSettingsKey(queue))) ?? null);
      assert.ok(hasExcess || bytes <= settings.bytes, `${queue} is above its bound`);
    }
    if (!key.startsWith(sheetPrefix)) continue;
    const [{ queue }, { latestMs, recaps }] = [placeOfSheet(key), sheetIn(row)];
    sums.set(queue, (sums.get(queue) ?? 0) + bytesOfSheet(key));
    // A split keeps the size that a sheet had under the former name of its queue.
    if (!isRenamed) assert.equal(bytesOfSheet(key), storedBytes(queue, row.value));
    assert.ok(row.expiresMs !== undefined && recaps.length > 0);
    assert.ok(recaps.every(({ endedMs }) => endedMs <= latestMs));
  }
  assert.deepEqual(heads, sums);
}
