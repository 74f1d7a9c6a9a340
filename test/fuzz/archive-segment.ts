/** The parsers of a continuous archive: segments, files of keys, the XML of S3, and the time of a restore. */

import * as assert from "uvu/assert";
import { identityIn } from "../../cmd/archive/key/key-flag.ts";
import { decodeSegment, encodeEntryRun, encodeSegment } from "../../cmd/archive/read/format.ts";
import { restoreTargetOf } from "../../cmd/archive/restore/target.ts";
import { xmlTexts } from "../../cmd/archive/store/s3-store.ts";
import { UsageError } from "../../node/process/exit.ts";
import { index, term } from "../../server/raft/entry.ts";
import { mutate } from "./mutation.ts";
import type { Tape } from "./tape.ts";

export function checkArchiveSegment(tape: Tape): void {
  const head = {
    clusterId: "c".repeat(32),
    sequence: 7,
    timeMs: 1e12,
    first: { sequence: 1, timeMs: 0 },
    keyspaces: [],
    deleted: [],
  };
  const data = Uint8Array.from(tape.bytes(tape.below(20)));
  const run = {
    group: tape.below(3),
    entries: [
      {
        index: index(2 ** 50 + tape.byte()),
        term: term(1),
        kind: "command",
        timeMs: 1e12,
        data,
      } as const,
    ],
  };
  const whole = encodeSegment(head, [encodeEntryRun(run)]);
  assert.equal(decodeSegment(whole), { head, runs: [run] });
  const changed = decodeSegment(mutate(Uint8Array.from(whole), tape));
  if (changed !== "damaged") assert.equal(changed, { head, runs: [run] });
  const forged = decodeSegment(encodeSegment(head, [mutate(encodeEntryRun(run), tape)]));
  if (typeof forged === "string") return assert.is(forged, "damaged");
  for (const entry of forged.runs.flatMap(({ entries }) => entries))
    assert.ok(Number.isSafeInteger(entry.index));
}

export function checkArchiveKeyFile(tape: Tape): void {
  const identity = `AGE-SECRET-KEY-1${"QPZRY9X8GF2TVDW0".repeat(4)}`;
  const file = Buffer.from(
    `# public key: age1qq\r\n${identity}\r\n`,
    tape.pick(["utf8", "utf16le"]),
  );
  assert.is(identityIn(file.toString(), "file"), identity);
  try {
    const text = Buffer.from(mutate(Uint8Array.from(file), tape)).toString();
    assert.match(identityIn(text, "file"), /^AGE-SECRET-KEY-\S+$/);
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    assert.not.match(error.message, "QPZRY");
  }
}

export function checkArchiveTexts(tape: Tape): void {
  const sample = tape.pick(["20m ago", "2026-12-26 09:30:00.1234Z", "&amp;lt;&#x41;&#999999;"]);
  const text = Buffer.from(mutate(Uint8Array.from(Buffer.from(sample)), tape)).toString();
  const escaped = text
    .replaceAll("&", "&amp;")
    .replaceAll("<", tape.pick(["&lt;", "&#60;", "&#x3c;"]));
  assert.is(xmlTexts(`<Key>${escaped}</Key><Key>${text}</Key>`, "Key")[0], text);
  try {
    const target = restoreTargetOf({ at: text }, 1e12);
    assert.ok(target.kind === "time" && new Date(target.ms).toISOString());
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
  }
}
