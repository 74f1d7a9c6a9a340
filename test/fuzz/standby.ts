/** What a source sends to a standby: whatever it is, a standby with all entries stays as it is or asks for more. */

import * as assert from "uvu/assert";
import { index, term } from "../../server/raft/entry.ts";
import { withoutCommitted } from "../../server/domains/standby/delivery-window.ts";
import {
  checksumsMessage,
  readChecksums,
  readSuspended,
} from "../../server/domains/standby/checksums.ts";
import { mutate } from "./mutation.ts";
import type { Tape } from "./tape.ts";

const checksums = { index: index(70), entryChain: 1_234_567, state: 7_654_321 };
const message = checksumsMessage(checksums);
const body = message.type === "ask" ? message.body : new Uint8Array();

export function checkChecksums(tape: Tape): void {
  const given = tape.once(8) ? tape.bytes(tape.below(200)) : mutate(body, tape, body);
  const suspendedAt = readSuspended(given);
  assert.ok(suspendedAt === null || (Number.isSafeInteger(suspendedAt) && suspendedAt >= 0));
  const found = readChecksums(given);
  if (found === null) return;
  assert.equal(Object.keys(found).sort(), Object.keys(checksums).sort());
  assert.ok(Object.values(found).every(Number.isSafeInteger));
}

/** The entries that are left follow the committed ones without a gap. */
export function checkOverlap(tape: Tape): void {
  const previousIndex = index(tape.below(20));
  const common = { timeMs: 0, kind: "command", data: new Uint8Array(0) } as const;
  const entries = Array.from({ length: 1 + tape.below(10) }, (_, at) => ({
    ...{ index: index(previousIndex + 1 + at), term: term(1 + Math.floor(at / 3)) },
    ...common,
  }));
  const place = { previousIndex, previousTerm: term(1), commitIndex: index(99), entries };
  const committed = index(tape.below(40));
  const left = withoutCommitted({ type: "append", term: term(9), ...place }, committed);
  const last = previousIndex + entries.length;
  assert.is(left === null, committed >= last);
  if (left === null) return;
  assert.is(left.previousIndex, Math.max(previousIndex, committed));
  assert.equal(left.entries, entries.slice(left.previousIndex - previousIndex));
  const before = entries.find((entry) => entry.index === left.previousIndex);
  assert.is(left.previousTerm, before?.term ?? place.previousTerm);
}
