/** Compares this source with that of the last release, on its drawn log entries: the codecs, the rights, the named keys, and the rows to prefetch. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "uvu";
import { MapRows } from "../../lab/state/map-rows.ts";
import { SeededRandom } from "../../lab/world/random.ts";
import * as rights from "../../server/api/access/needs.ts";
import type { LogEntry } from "../../server/raft/entry.ts";
import * as commands from "../../server/state/commands/command-codec.ts";
import {
  commandBytes,
  machineIn,
  machineNumbers,
} from "../../server/state/commands/command-header.ts";
import type { Command } from "../../server/state/commands/command.ts";
import * as results from "../../server/state/commands/result-codec.ts";
import type { TransactionOperation } from "../../server/state/commands/transaction.ts";
import { indexListIn, type FieldIndex } from "../../server/domains/indexes/state/index-list.ts";
import { stagesOf } from "../../server/state/keys/fetch-stages.ts";
import { namedKeysOf } from "../../server/state/keys/named-keys.ts";
import { needsOfEntry } from "../../server/state/needs.ts";
import type { Need, PlainNeed } from "../../server/state/port/prefetch.ts";
import type { RowReader } from "../../server/state/rows/rows.ts";
import { lastRelease } from "../e2e/executable.ts";
import { scopedTest } from "../e2e/scope.ts";
import { skipped } from "../harness/skipped.ts";
import { TestMachine } from "../server/test-machine.ts";
import { checkOutReleased, whyNoHistory } from "./history.ts";
import { readRecording } from "./replay/logs.ts";
import type { Row } from "../../server/state/commands/row.ts";
import { indexListKey } from "../../server/domains/indexes/state/index-rows.ts";

const current = { commands, results, rights };
type Source = typeof current;

interface Released extends Source {
  needsOfEntry(entry: LogEntry, indexes: readonly FieldIndex[]): Need[];
  needsOfCommand(command: unknown, timeMs: number): Need[];
  namedKeysIn(needs: Need[]): string[];
  namedClaimsIn(needs: Need[], indexes: readonly FieldIndex[]): string[];
}

async function sourceIn(directory: string): Promise<Released> {
  const load = (path: string) => import(join(directory, "server", path)) as Promise<object>;
  return {
    commands: await load("state/commands/command-codec.ts"),
    results: await load("state/commands/result-codec.ts"),
    rights: await load("api/access/needs.ts"),
    ...(await load("state/needs.ts")),
    ...(await load("state/keys/expire.ts")),
  } as Released;
}

function operationsOf(command: Command): TransactionOperation[] {
  if (command.op === "once") return operationsOf(command.command);
  if (command.op === "batch") return command.transactions.flatMap(operationsOf);
  return command.op === "transaction" ? [...command.then, ...command.otherwise] : [];
}

/** Decodes the bytes of a command with the code of one version. */
function readingOf(source: Source, bytes: Uint8Array) {
  const command = source.commands.decodeCommand(bytes);
  if (command.op === "refused" || command.op === "newer") return command.op;
  return {
    bytes: source.commands.encodeCommand(command).toHex(),
    rights: operationsOf(command).map(source.rights.needsOfOperation),
  };
}

function compareNames(released: Released, bytes: Uint8Array, rows: RowReader): void {
  const command = commands.decodeCommand(bytes);
  if (command.op === "refused" || command.op === "newer") return;
  const needs = released.needsOfCommand(released.commands.decodeCommand(bytes), 0);
  assert.deepEqual(namedKeysOf([command], rows), [
    ...released.namedKeysIn(needs),
    ...released.namedClaimsIn(needs, indexListIn(rows).indexes),
  ]);
}

function keysOf(need: PlainNeed, rows: RowReader): string[] {
  if (need.kind !== "range") return need.kind === "key" ? [need.key] : [];
  const found = rows.scan(need.range, { reverse: need.reverse === true, keysOnly: true });
  // A scan reads one more row, to see if there are more.
  return Array.from(found, ({ key }) => key).slice(0, need.limit + 1);
}

const fetchedFor = (needs: readonly Need[], rows: RowReader): Set<string> =>
  new Set([...stagesOf(needs, rows)].flat().flatMap((need) => keysOf(need, rows)));

const listedIn = (needs: readonly Need[]): Set<string> =>
  new Set(
    needs
      .filter((need) => need.kind !== "stages")
      .map((need) => (need.kind === "key" ? need.key : JSON.stringify(need))),
  );

/** The rows that `apply` reads and that it has not written itself. */
function withReads<Result>({ index }: LogEntry, apply: () => Result): [Result, Set<string>] {
  const read = new Set<string>();
  const note = (row: Row | null): Row | null => {
    if (row !== null && row.revision < index) read.add(row.key);
    return row;
  };
  const { prototype } = MapRows;
  const originals = Object.getOwnPropertyDescriptors(prototype);
  prototype.get = function (key) {
    return note(originals.get.value?.call(this, key) ?? null);
  };
  prototype.scan = function (range, options) {
    return Iterator.from(originals.scan.value?.call(this, range, options) ?? []).filter(note);
  };
  try {
    return [apply(), read];
  } finally {
    Object.defineProperties(prototype, originals);
  }
}

/**
 * Applies the entry. The lists of the release must still be fetched. Where a rehearsal has replaced them, every row that the
 * entry reads must be fetched. The sweep of deadlines is no rehearsal, so it may only read what the release has not fetched either.
 */
function applyFetched(released: Released, machine: TestMachine, entry: LogEntry) {
  const needs = needsOfEntry(entry, machine);
  const [fetched, before] = machine.readRows((rows) => {
    const earlier = released.needsOfEntry(entry, indexListIn(rows).indexes);
    assert.deepEqual([...listedIn(earlier).difference(listedIn(needs))], []);
    return [fetchedFor(needs, rows), fetchedFor(earlier, rows)] as const;
  });
  const [result, read] = withReads(entry, () => machine.apply(entry));
  const command = isForKeys(entry) ? commands.decodeCommand(commandBytes(entry.data)) : null;
  const isRehearsed =
    command !== null &&
    command.op !== "refused" &&
    command.op !== "newer" &&
    operationsOf(command).some(({ op }) => rehearsedOperation.test(op));
  const wanted = isRehearsed ? read : read.intersection(before);
  // Each write reads the list of indexes, so that row stays in memory.
  assert.deepEqual([...wanted.difference(fetched.add(indexListKey))], []);
  return result;
}

const rehearsedOperation = /Jobs?$|^appendStep$|^stream$/;

const isForKeys = ({ kind, data }: LogEntry): boolean =>
  kind === "command" && machineIn(data) === machineNumbers.keys;

function compareCommands(released: Source, bytes: Uint8Array, random: SeededRandom): void {
  assert.deepEqual(readingOf(current, bytes), readingOf(released, bytes));
  const damaged = bytes.with(random.below(bytes.length), random.below(256));
  const expected = readingOf(released, damaged);
  // This version may have given the damaged code a meaning.
  if (expected !== "newer") assert.deepEqual(readingOf(current, damaged), expected);
}

function compareEntry(released: Released, machine: TestMachine, entry: LogEntry): void {
  if (isForKeys(entry))
    machine.readRows((rows) => compareNames(released, commandBytes(entry.data), rows));
  const result = applyFetched(released, machine, entry);
  if (result === null || result.op === "refused" || result.op === "expired") return;
  const bytes = results.encodeResult(result);
  assert.deepEqual(bytes, released.results.encodeResult(result));
  assert.deepEqual(results.decodeResult(bytes), released.results.decodeResult(bytes));
}

scopedTest(
  "commands and results have the bytes, rights, names and prefetch of the release",
  async (scope) => {
    const lack = whyNoHistory(lastRelease);
    if (lack !== null) return skipped(lack);
    const released = await sourceIn(checkOutReleased(scope, lastRelease));
    const random = new SeededRandom(1);
    for (const [name, { entries }] of Object.entries(readRecording(lastRelease).drawn)) {
      const machine = new TestMachine();
      for (const entry of entries) {
        try {
          if (isForKeys(entry)) compareCommands(released, commandBytes(entry.data), random);
          compareEntry(released, machine, entry);
        } catch (cause) {
          throw new Error(`${name}, entry ${entry.index}: ${String(cause)}`, { cause });
        }
      }
    }
  },
);

test.run();
