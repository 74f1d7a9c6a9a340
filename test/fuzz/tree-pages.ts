/** A prefetch reads pages without checksums. With any bytes, the parser throws only `RangeError`, and a walk ends once. */

import { Buffer } from "node:buffer";
import { readFileSync } from "node:fs";
import * as assert from "uvu/assert";
import { prefixRange } from "../../server/state/commands/key-range.ts";
import type { WalkedState } from "../../storage/prefetch/need-walk.ts";
import { columnsOf, TreePage } from "../../storage/prefetch/tree-page.ts";
import { pageBytes } from "../../storage/tables/schema.ts";
import {
  fillScattered,
  longKey,
  scatteredKey,
  scatteredLease,
  walkedState,
  walkThrough,
} from "../storage/scattered-state.ts";
import { openedStore, withScene } from "../storage/store-scene.ts";
import type { Tape } from "./tape.ts";

const rowCount = 100;
let intact: Buffer | null = null;
let state: WalkedState;

function copyOfDatabase(): Buffer {
  if (intact !== null) return Buffer.from(intact);
  withScene((scene) => {
    fillScattered(scene, rowCount);
    scene.store.close();
    intact = readFileSync(scene.path);
    state = walkedState(scene.path);
    scene.store = openedStore(scene.path);
  });
  return copyOfDatabase();
}

export function checkTreePages(tape: Tape): void {
  const file = copyOfDatabase();
  const pageCount = file.byteLength / pageBytes;
  for (let changes = 1 + tape.below(16); changes > 0; changes--) {
    const nth = tape.below(pageCount);
    const page = file.subarray(nth * pageBytes, (nth + 1) * pageBytes);
    // The next overflow page, or the last child: both can form a circle.
    if (tape.once(4))
      page.writeUInt32BE(tape.pick([tape.below(pageCount), nth + 1]), tape.pick([0, 8]));
    else page.set(tape.bytes(4), tape.below(tape.pick([16, pageBytes - 4])));
    parse(page);
  }
  const { ends } = walkThrough(file, state, [
    {
      kind: "key",
      key: scatteredKey(tape.below(rowCount)),
      use: { valueBytes: 5_000, expiresMs: 1 },
    },
    { kind: "key", key: longKey(0), use: "read" },
    {
      kind: "range",
      range: prefixRange(""),
      limit: rowCount,
      use: "delete",
      reverse: tape.once(2),
    },
    { kind: "lease", lease: scatteredLease, use: "delete" },
    { kind: "request", key: "request" },
  ]);
  assert.is(ends, 1);
}

function parse(bytes: Buffer): void {
  try {
    const page = new TreePage(bytes);
    assert.ok(Number.isInteger(page.freeBytes));
    assert.ok(page.search([1, "k"]) <= page.cellCount);
    for (let cell = 0; cell < page.cellCount; cell++) {
      const { start, localBytes } = page.payload(cell);
      assert.ok(localBytes < pageBytes && columnsOf(bytes, start).length <= 8);
    }
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
  }
}
