/**
 * A log entry of a release must write the bytes that the release wrote, because replicas and restores compare hashes.
 * If this test fails, your change needs a feature, and the old rule belongs into `server/state/earlier`.
 */

import { inspect } from "node:util";
import { test } from "uvu";
import * as assert from "uvu/assert";
import "../../server/app/domains.ts";
import type { LogEntry } from "../../server/raft/entry.ts";
import { decodeCommand } from "../../server/state/commands/command-codec.ts";
import {
  commandBytes,
  machineIn,
  machineNumbers,
} from "../../server/state/commands/command-header.ts";
import { queueOfPlace } from "../../server/state/rows/hidden-rows.ts";
import { kindOfRow } from "../../server/state/rows/row-kinds.ts";
import { scopedTest } from "../e2e/scope.ts";
import { readRecording, replay, samples, storedHiddenKeys, storedLogs } from "./replay/logs.ts";

function textOf({ index, kind, data }: LogEntry): string {
  const command =
    kind === "command" && machineIn(data) === machineNumbers.keys
      ? decodeCommand(commandBytes(data))
      : new TextDecoder().decode(data.subarray(0, 200));
  return `entry ${index}: ${inspect(command, { depth: 6, maxArrayLength: 16 })}`;
}

let hiddenCount = 0;

for (const sample of samples) {
  scopedTest(`each log entry of ${sample} leads to its recorded state`, async (scope) => {
    const { drawn, checksums } = readRecording(sample);
    const logs = { ...storedLogs(scope, sample), ...drawn };
    assert.equal(Object.keys(logs), Object.keys(checksums));
    const hiddenKeys = new Set(storedHiddenKeys(scope, sample));
    for (const [name, log] of Object.entries(logs)) {
      const [found, recorded = []] = [replay(scope, log, hiddenKeys), checksums[name]];
      assert.is(found.length, recorded.length, name);
      const first = log.entries.find((_, at) => found[at] !== recorded[at]);
      if (first) assert.unreachable(`the state of "${name}" differs after ${textOf(first)}`);
    }
    // The drawn transactions join a lock without a name, which no request can do.
    const undeclared = [...hiddenKeys].filter(
      (key) => kindOfRow(key) === null && queueOfPlace(key) !== "lock",
    );
    assert.equal(undeclared, [], "the kind of each hidden row is declared");
    hiddenCount += hiddenKeys.size;
  });
}

test("the samples have hidden rows", () => assert.ok(hiddenCount > 0));

test.run();
