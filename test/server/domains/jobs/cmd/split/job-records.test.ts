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
      checkRecaps(new Map(rowsBelow("\0ended").map((row) => [row.key, row])));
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

test.run();
