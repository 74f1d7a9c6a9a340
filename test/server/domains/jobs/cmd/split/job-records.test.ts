/** A split keeps the records of ended jobs. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  jobDoneKey,
  jobStateBytes,
  jobToken,
} from "../../../../../../server/domains/jobs/state/job-rows.ts";
import { jobStateIn } from "../../../../../../server/domains/jobs/state/job-state.ts";
import { partKeyOf } from "../../../../../../server/domains/jobs/state/part-addresses.ts";
import {
  placeOfSheet,
  sheetIn,
  sheetsOf,
} from "../../../../../../server/domains/jobs/state/sheet-codec.ts";
import { prefixRange } from "../../../../../../server/state/commands/key-range.ts";
import { scopedTest } from "../../../../../e2e/scope.ts";
import { utf8Bytes } from "../../../../../storage/store-scene.ts";
import { written } from "../../../../../cmd/split/drawn-store.ts";
import { machineFrom, SourceShard, splitFiles } from "../../../../../cmd/split/split-files.ts";
import { checkRecaps } from "../../state/recap-checks.ts";

scopedTest("a renamed queue keeps its records, and its kept ids lead to them", async (scope) => {
  const [shard, job] = [new SourceShard(), { queue: "mail", token: jobToken(1, "a") }];
  const state = jobStateBytes({
    attempt: 1,
    isTaken: true,
    keepIdMs: 1e9,
    keysIfFailed: ["mail/x"],
  });
  shard.run(written({ op: "putJob", ...job, state, value: utf8Bytes("v"), contentType: null }));
  shard.run(written({ op: "finishJob", ...job, result: null }));
  const parents = [shard.backUp(scope)];
  const { paths, report } = await splitFiles(scope, parents, {
    shards: 2,
    renameQueue: ["mail=a/b"],
  });
  assert.equal(report.problems, []);
  const found = paths.flatMap((path) =>
    machineFrom(scope, path).readRows((rows) => {
      const rowsBelow = (prefix: string) => [
        ...rows.scan(prefixRange(prefix), { reverse: false, keysOnly: false }),
      ];
      checkRecaps(new Map(rowsBelow("\0ended").map((row) => [row.key, row])), { isRenamed: true });
      return rowsBelow(sheetsOf("a/b")).flatMap((row) => {
        assert.is(
          placeOfSheet(row.key).revision,
          rows.get(partKeyOf(jobDoneKey("a/b", "a")))?.revision,
        );
        return sheetIn(row).recaps.map((recap) => jobStateIn(recap.state).keysIfFailed);
      });
    }),
  );
  assert.equal(found, [["a/b/x"]]);
});

scopedTest("a rename moves results, and leaves the keys that look like jobs", async (scope) => {
  const shard = new SourceShard();
  const content = { value: utf8Bytes("v"), contentType: null };
  for (const [id, more] of [
    ["kept", { keepResultMs: 1e9 }],
    ["free", { attempt: 2 }],
  ] as const) {
    const job = { queue: "mail", token: jobToken(1, id) };
    const state = jobStateBytes({ attempt: 1, isTaken: true, ...more });
    shard.run(written({ op: "putJob", ...job, state, ...content }));
    shard.run(written({ op: "finishJob", ...job, result: content }));
  }
  const own = ["bill/due/_limit", "mail/job/7", "mail/job/8.result", "mail/job/free"];
  for (const key of own) shard.run(written({ op: "put", key, ...content }));
  const plan = { shards: 2, renameQueue: ["mail=a/b"] };
  const { paths, report } = await splitFiles(scope, [shard.backUp(scope)], plan);
  assert.equal(report.problems, []);
  const keys = [...own, partKeyOf("a/b/job/kept.result")];
  const found = paths.flatMap((path) =>
    machineFrom(scope, path).readRows((rows) => keys.filter((key) => rows.get(key) !== null)),
  );
  assert.equal(found.toSorted(), keys.toSorted());
});

test.run();
