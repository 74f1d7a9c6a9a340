/** Failures have typed reasons. Their messages must not change, because the nodes and commands of the last release match the text. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { KvError } from "../../../client/client.ts";
import { failureOf } from "../../../node/outbound/answers.ts";
import { problemAnswer } from "../../../server/api/http/problem.ts";
import type { AllShards } from "../../../server/api/operations/shard-concern.ts";
import { failureOfShard } from "../../../server/api/shards/each-shard.ts";
import {
  joinsSoonText,
  notMemberText,
  unjoinedNodeIn,
} from "../../../server/replica/members/rejection-reasons.ts";
import { failedOperationIn, ofOperation } from "../../../server/store/failure-reason.ts";
import { conflict, failureReason } from "../../../server/store/failure.ts";
import { lacksResponseRoom, noResponseRoom } from "../../../server/budget/response-budget.ts";

const overloadedShard = (detail: string) =>
  failureOfShard(
    { keyspace: "shop" } as AllShards,
    1,
    problemAnswer({ ok: false, code: "overloaded", detail }),
  );

test("a lack of room keeps its released sentence, and is recognised in the response of a shard", async () => {
  const released =
    "the memory for responses on this node is full, because clients read many large responses; retry later, ask for less at a time, or start the node with more --memory-bytes";
  assert.is(noResponseRoom.detail, released);
  assert.ok(lacksResponseRoom(await overloadedShard(released)));
  assert.not(lacksResponseRoom(await overloadedShard("too many writes are pending")));
});

test("a command recognises a healthy shard by the released sentence", () => {
  const reasonOf = (detail: string) =>
    failureOf(new KvError("conflict", detail, { field: "shard" }))[failureReason];
  const advice = "nothing to restore; to read the backup, restore it under another name";
  assert.equal(reasonOf(`shard 1 exists; ${advice}`), { kind: "nothingToRestore", advice });
  assert.is(reasonOf("shard 1 exists; start the nodes that are down"), undefined);
});

test("within a process, a reason does not depend on the detail", () => {
  assert.ok(lacksResponseRoom({ ...noResponseRoom, detail: "other words" }));
  const failed = ofOperation(conflict("no number"), 2);
  assert.is(failedOperationIn({ ...failed, detail: "other words" })?.position, 2);
  assert.is(failedOperationIn(conflict(failed.detail)), null);
});

test("the JSON of a failure has no reason", () => {
  const failed = ofOperation(conflict("no number"), 2);
  assert.is(JSON.stringify(failed), JSON.stringify(conflict("operation 3: no number")));
});

test("a log line names the node that has not joined yet", () => {
  const lines = [joinsSoonText(4), notMemberText(15, "c"), "node 4 was added with the address a:1"];
  assert.equal(
    lines.map((line) => unjoinedNodeIn(`WARN  node 1: ${line}`)),
    [4, 15, null],
  );
});

test.run();
