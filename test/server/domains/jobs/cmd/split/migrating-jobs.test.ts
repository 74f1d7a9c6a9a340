/** A split keeps the jobs of a queue at each stage of their migration from keys to records. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { configuration } from "../../../../../../server/raft/configuration.ts";
import { jobStateBytes, jobToken } from "../../../../../../server/domains/jobs/state/job-rows.ts";
import { isMigrating } from "../../../../../../server/domains/jobs/state/job-migration.ts";
import { StoredJobs } from "../../../../../../server/domains/jobs/state/stored-jobs.ts";
import { scopedTest } from "../../../../../e2e/scope.ts";
import { releasedFeatures } from "../../../../../released/held-releases.ts";
import { members, utf8Bytes } from "../../../../../storage/store-scene.ts";
import { written } from "../../../../../cmd/split/drawn-store.ts";
import {
  machineFrom,
  runIn,
  SourceShard,
  splitFiles,
} from "../../../../../cmd/split/split-files.ts";
import { progressType } from "../../../../../../client/wire/job-progress.ts";
import {
  partKeyOf,
  partPrefix,
} from "../../../../../../server/domains/jobs/state/part-addresses.ts";
import { isMovingParts } from "../../../../../../server/domains/jobs/state/part-migration.ts";
import { firstKeysIn } from "../../../../../../server/state/rows/rows.ts";
import { prefixRange } from "../../../../../../server/state/commands/key-range.ts";

const tokens = Array.from({ length: 300 }, (_, at) => jobToken(at, `id${at}`));
const slice = written({ op: "migrateJobs" });

function shardAfter(slices: number): SourceShard {
  const shard = new SourceShard();
  const newest = shard.applied.configuration;
  const held = configuration(members.members, { features: releasedFeatures });
  shard.applied = { ...shard.applied, configuration: held };
  for (const token of tokens) {
    const content = { value: utf8Bytes(token), contentType: null };
    const state = jobStateBytes({ attempt: 0 });
    shard.run(written({ op: "putJob", queue: "mail", token, state, ...content }));
  }
  shard.applied = { ...shard.applied, configuration: newest };
  for (let at = 0; at < slices; at++) shard.run(slice);
  return shard;
}

for (const slices of [0, 1, 3]) {
  scopedTest(
    `after ${slices} slices, a queue needs a shard key, and keeps its jobs`,
    async (scope) => {
      const parents = [shardAfter(slices).backUp(scope)];
      const unfit = await splitFiles(scope, parents, { shards: 2 });
      assert.match(
        unfit.report.problems.join(),
        "the name of the queue mail has no whole shard key",
      );

      // The new name comes before the keys that the migration has read.
      const { paths, report } = await splitFiles(scope, parents, {
        shards: 2,
        renameQueue: ["mail=a/b"],
      });
      assert.equal(report.problems, []);
      const found = paths.flatMap((path) => {
        const store = machineFrom(scope, path);
        while (store.readRows(isMigrating)) runIn(store, slice);
        return store.readRows((rows) => {
          const jobs = new StoredJobs(rows);
          const all = jobs.first("a/b", { start: "", end: ":" }, 1_000);
          return all.map((token) => jobs.withToken("a/b", token)?.value);
        });
      });
      assert.equal(
        found.map((value) => new TextDecoder().decode(value ?? undefined)),
        tokens,
      );
    },
  );
}

scopedTest("a split in the middle of the migration of parts keeps each part", async (scope) => {
  const shard = shardAfter(0);
  const newest = shard.applied.configuration;
  const held = configuration(members.members, { features: releasedFeatures });
  const addresses = tokens.map((_, at) => `/progress/${1_000 + at}`);
  shard.applied = { ...shard.applied, configuration: held };
  for (const end of addresses)
    shard.run(
      written({ op: "put", key: `mail${end}`, value: utf8Bytes(end), contentType: progressType }),
    );
  shard.applied = { ...shard.applied, configuration: newest };
  const partSlice = written({ op: "migrateParts" });
  shard.run(partSlice);
  const plan = { shards: 2, renameQueue: ["mail=a/b"] };
  const { paths } = await splitFiles(scope, [shard.backUp(scope)], plan);
  const found = paths.flatMap((path) => {
    const store = machineFrom(scope, path);
    const keysWith = (prefix: string): string[] =>
      store.readRows((rows) => firstKeysIn(rows, prefixRange(`${prefix}a/b/progress/`), 1_000));
    const hasBothForms = keysWith("").length > 0 && keysWith(partPrefix).length > 0;
    while (store.readRows(isMovingParts)) runIn(store, partSlice);
    assert.equal(keysWith(""), []);
    return hasBothForms ? keysWith(partPrefix) : [];
  });
  assert.equal(
    found,
    addresses.map((end) => partKeyOf(`a/b${end}`)),
  );
});

test.run();
