/** Compares this source with that of the last release, on its drawn log entries: the codecs, the rights, and the rows to prefetch. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "uvu";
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
import { indexListIn } from "../../server/domains/indexes/state/index-list.ts";
import * as needs from "../../server/state/needs.ts";
import type { RowReader } from "../../server/state/rows/rows.ts";
import { lastRelease } from "../e2e/executable.ts";
import { scopedTest } from "../e2e/scope.ts";
import { skipped } from "../harness/skipped.ts";
import { TestMachine } from "../server/test-machine.ts";
import { checkOutReleased, whyNoHistory } from "./history.ts";
import { readRecording } from "./replay/logs.ts";

const current = { commands, results, rights, needs };
type Source = typeof current;

async function sourceIn(directory: string): Promise<Source> {
  const load = (path: string) => import(join(directory, "server", path));
  return {
    commands: (await load("state/commands/command-codec.ts")) as Source["commands"],
    results: (await load("state/commands/result-codec.ts")) as Source["results"],
    rights: (await load("api/access/needs.ts")) as Source["rights"],
    needs: (await load("state/needs.ts")) as Source["needs"],
  };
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

/** The keys, ranges and other rows of all stages. */
function fetchedBy(source: Source, entry: LogEntry, rows: RowReader): Set<string> {
  const plain = source.needs
    .needsOfEntry(entry, indexListIn(rows).indexes)
    .flatMap((need) => (need.kind === "stages" ? [...need.stages(rows, Infinity)].flat() : [need]));
  return new Set(plain.map((need) => (need.kind === "key" ? need.key : JSON.stringify(need))));
}

function compareCommands(released: Source, bytes: Uint8Array, random: SeededRandom): void {
  assert.deepEqual(readingOf(current, bytes), readingOf(released, bytes));
  const damaged = bytes.with(random.below(bytes.length), random.below(256));
  const expected = readingOf(released, damaged);
  // This version may have given the damaged code a meaning.
  if (expected !== "newer") assert.deepEqual(readingOf(current, damaged), expected);
}

function compareEntry(released: Source, machine: TestMachine, entry: LogEntry): void {
  machine.readRows((rows) => {
    const fetched = fetchedBy(current, entry, rows);
    assert.deepEqual([...fetchedBy(released, entry, rows).difference(fetched)], []);
  });
  const result = machine.apply(entry);
  if (result === null || result.op === "refused" || result.op === "expired") return;
  const bytes = results.encodeResult(result);
  assert.deepEqual(bytes, released.results.encodeResult(result));
  assert.deepEqual(results.decodeResult(bytes), released.results.decodeResult(bytes));
}

scopedTest(
  "commands and results have the bytes, rights and prefetch of the release",
  async (scope) => {
    const lack = whyNoHistory(lastRelease);
    if (lack !== null) return skipped(lack);
    const released = await sourceIn(checkOutReleased(scope, lastRelease));
    const random = new SeededRandom(1);
    for (const [name, { entries }] of Object.entries(readRecording(lastRelease).drawn)) {
      const machine = new TestMachine();
      for (const entry of entries) {
        try {
          if (entry.kind === "command" && machineIn(entry.data) === machineNumbers.keys)
            compareCommands(released, commandBytes(entry.data), random);
          compareEntry(released, machine, entry);
        } catch (cause) {
          throw new Error(`${name}, entry ${entry.index}: ${String(cause)}`, { cause });
        }
      }
    }
  },
);

test.run();
