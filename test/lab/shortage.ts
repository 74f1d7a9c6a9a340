/**
 * Runs tests that were written for a cluster with enough space during a shortage. These tests add keys, jobs and objects first.
 * So a rejected write is let through, as if an operator had made room for it, unless it is work that must go on. Such work
 * stays rejected, and fails the run.
 */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { tombstone } from "../../client/objects/call-rows.ts";
import { SpaceReserve, type OfferedWrite } from "../../server/replica/loop/space/space-reserve.ts";
import { decodeCommand } from "../../server/state/commands/command-codec.ts";
import { machineNumbers } from "../../server/state/commands/command-header.ts";
import type { TransactionOperation } from "../../server/state/commands/transaction.ts";
/* oxlint-disable import/no-unassigned-import -- each file registers its tests */
import "./locks.test.ts";
import "../server/domains/jobs/lab/jobs.test.ts";
import "../server/domains/jobs/lab/job-batches.test.ts";
import "../server/domains/jobs/lab/workers.test.ts";
import "../server/domains/objects/lab/object-life.test.ts";
import "../server/domains/objects/lab/alarms.test.ts";

function operationsOf({ command, machineNumber }: OfferedWrite): readonly TransactionOperation[] {
  if (machineNumber !== machineNumbers.keys) return [];
  const decoded = decodeCommand(command);
  const plain = decoded.op === "once" ? decoded.command : decoded;
  if (plain.op === "put" || plain.op === "delete") return [plain];
  return plain.op === "transaction" ? plain.then : [];
}

/** Tells by the form of a write, not by its size, whether it is work that must go on. */
function mustGoOn(operations: readonly TransactionOperation[]): boolean {
  const isOnLease = ({ op }: TransactionOperation) => /^(lease|join|leave|setValue)/.test(op);
  const movesJob = (each: TransactionOperation) =>
    each.op === "nextJobs" ||
    each.op === "finishJob" ||
    (each.op === "delete" && /\/due\//.test(each.key));
  const deletesObject = (each: TransactionOperation) =>
    each.op === "put" && new TextDecoder().decode(each.value) === tombstone;
  const onlyDeletes = operations.length > 0 && operations.every(({ op }) => op.includes("del"));
  return onlyDeletes || [isOnLease, movesJob, deletesObject].some((is) => operations.some(is));
}

/** It also adds a last test, which checks the run. */
export function letAdditionsThrough(): void {
  const admit = Reflect.get(SpaceReserve.prototype, "admit");
  const rejected: string[] = [];
  const counts = { additions: 0, work: 0 };
  SpaceReserve.prototype.admit = function (writes, shortage, lastIndex) {
    const accepted = admit.call(this, writes, shortage, lastIndex);
    return writes.map((write, at) => {
      const operations = operationsOf(write);
      const isWork = mustGoOn(operations);
      if (isWork) counts.work++;
      if (accepted[at] === true) return true;
      if (isWork) rejected.push(operations.map((each) => each.op).join());
      else counts.additions++;
      return !isWork;
    });
  };
  test("the shortage has rejected additions, and no work on locks, jobs or deleted objects", () => {
    assert.equal(rejected, []);
    assert.ok(counts.additions > 100 && counts.work > 100, JSON.stringify(counts));
  });
  test.run();
}
