/** The invariants between the rows that store the recaps of ended jobs. */

import assert from "node:assert/strict";
import type { Row } from "../../../../../server/state/commands/row.ts";
import {
  bytesOfSheet,
  placeOfSheet,
  recapExcessPrefix,
  recapHeadIn,
  recapHeadPrefix,
  sheetIn,
  sheetPrefix,
} from "../../../../../server/domains/jobs/state/sheet-codec.ts";

export const isOfRecaps = (key: string): boolean =>
  [sheetPrefix, recapHeadPrefix, recapExcessPrefix].some((prefix) => key.startsWith(prefix));

/** Throws unless the heads follow from the sheets, and each sheet has a deadline. */
export function checkRecaps(stored: ReadonlyMap<string, Row>): void {
  const [sums, heads] = [new Map<string, number>(), new Map<string, number>()];
  for (const row of stored.values()) {
    const { key } = row;
    if (key.startsWith(recapHeadPrefix)) {
      const [queue, { bytes, hasExcess }] = [key.slice(recapHeadPrefix.length), recapHeadIn(row)];
      heads.set(queue, bytes);
      assert.equal(stored.has(recapExcessPrefix + queue), hasExcess);
    }
    if (!key.startsWith(sheetPrefix)) continue;
    const [{ queue }, { latestMs, recaps }] = [placeOfSheet(key), sheetIn(row)];
    sums.set(queue, (sums.get(queue) ?? 0) + bytesOfSheet(key));
    assert.ok(row.expiresMs !== undefined && recaps.length > 0);
    assert.ok(recaps.every(({ endedMs }) => endedMs <= latestMs));
  }
  assert.deepEqual(heads, sums);
}
