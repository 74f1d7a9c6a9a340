/** A split changes no read of a random store, and every kind of hidden row has a rule. */

import { deepStrictEqual, rejects } from "node:assert";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { must } from "../../../server/base/assert.ts";
import { configuration } from "../../../server/raft/configuration.ts";
import { index, nodeId } from "../../../server/raft/entry.ts";
import { frameCommand } from "../../../server/state/commands/command-header.ts";
import {
  encodeIndexCommand,
  type FieldIndexDefinition,
  indexMachineNumber,
} from "../../../server/domains/indexes/state/field-index.ts";
import { indexListKey, textOf } from "../../../server/domains/indexes/state/index-rows.ts";
import { requestKnownMs } from "../../../server/state/port/stored-requests.ts";
import { isHidden } from "../../../server/state/rows/hidden-rows.ts";
import { kindOfRow, storedKinds } from "../../../server/state/rows/row-kinds.ts";
import { scopedTest } from "../../e2e/scope.ts";
import { members, none } from "../../storage/store-scene.ts";
import { DrawnStore, droppedTtlMs, increment, once } from "./drawn-store.ts";
import { machineFrom, runIn, SourceShard, splitFiles } from "./split-files.ts";
import { listed, StoreReads } from "./store-reads.ts";

/** `counts` has the number of shards after each split. */
const trials = [
  { seed: 1, depth: 2, counts: [3, 6] },
  { seed: 2, depth: 1, counts: [2, 10] },
  { seed: 3, depth: 3, counts: [5] },
  { seed: 4, depth: 2, counts: [1] },
];
const cycles = 70;
const oldQueues = ["mail", "{x}", "{y}", "a/b/c"];
const newQueues = ["{$&mail}", "{y}", "{x}", "a/b/c"];
const renameQueue = ["mail={$&mail}", "{x}={y}", "{y}={x}"];

const kindOf = (key: string): string => /(?:queue\/)?[\w-]+/.exec(key)?.[0] ?? "";

function drawnStore(
  { seed, depth }: (typeof trials)[number],
  queues: readonly string[],
): DrawnStore {
  const drawn = new DrawnStore(seed, depth, queues);
  drawn.write(cycles);
  return drawn;
}

function shardWith(key: string): SourceShard {
  const [shard, revision] = [new SourceShard(), index(1)];
  shard.rows.set(key, { key, value: none, contentType: null, revision, createRevision: revision });
  return shard;
}

for (const trial of trials) {
  scopedTest(
    `seed ${trial.seed}: all reads stay equal with ${trial.counts.join(" and ")} shards`,
    async (scope) => {
      const backUp = ({ shards }: DrawnStore) => shards.map((shard) => shard.backUp(scope));
      // The expected store has always had the new names of the queues.
      const drawn = drawnStore(trial, newQueues);
      const readsOf = (paths: readonly string[]) =>
        new StoreReads(
          paths.map((path) => machineFrom(scope, path)),
          drawn,
        ).all();
      for (const [at, shards] of trial.counts.entries()) {
        if (at > 0) drawn.write(cycles);
        const parents = backUp(at === 0 ? drawnStore(trial, oldQueues) : drawn);
        const flags = { shards, shardDepth: trial.depth, ...(at === 0 && { renameQueue }) };
        const { paths, report } = await splitFiles(scope, parents, flags);
        assert.equal([paths.length, report.problems], [shards, []]);
        const [actual, expected] = [readsOf(paths), readsOf(backUp(drawn))];
        // The difference of two whole lists takes too long to print.
        for (const [name, reads] of Object.entries(expected)) {
          for (const [place, read] of reads.entries())
            deepStrictEqual([name, actual[name]?.[place]], [name, read]);
          assert.is(actual[name]?.length, reads.length, name);
        }
        drawn.shards = paths.map((path) => new SourceShard(path));
        const ofCluster = drawn.shards
          .flatMap(({ rows }) => [...rows.values()])
          .filter((row) => kindOf(row.key) === "catalog" || textOf(row) === `${droppedTtlMs}`);
        assert.equal(ofCluster, [], "the catalog, tokens and reports are dropped");
      }
    },
  );
}

test("the seeds produce every kind of hidden row and of stored result", () => {
  const shards = trials
    .filter(({ counts }) => !counts.includes(1))
    .flatMap((trial) => drawnStore(trial, oldQueues).shards);
  const kinds = shards.map(({ rows }) => [...rows.keys()].filter(isHidden).map(kindOf));
  // These kinds stop a split, so they have their own tests.
  const stopping = ["\0deno/", "\0ended-range/"];
  const keys = [...shards.flatMap(({ rows }) => [...rows.keys()].filter(isHidden)), ...stopping];
  deepStrictEqual(
    new Set(keys.map((key) => kindOfRow(key)?.prefix)),
    new Set(storedKinds().map(({ prefix }) => prefix)),
  );
  assert.ok(
    kinds.some((own) => own.filter((kind) => kind === "series-branch").length > 1),
    "a deep tree",
  );
  const lists = shards
    .flatMap(({ rows }) => rows.get(indexListKey) ?? [])
    .map(textOf)
    .join();
  for (const part of ['"isReady":true', '"isReady":false', '"dropped":[{'])
    assert.match(lists, part);
  const records = shards.flatMap(({ requests }) => requests.list);
  assert.ok(
    records.some(({ key }) => key === ""),
    "a large result",
  );
  assert.ok(
    records.some(({ answer }) => answer[0] === 0),
    "joined results",
  );
});

scopedTest("a hidden row without a rule is a problem", async (scope) => {
  for (const key of ["\0later/a", "\0series-more", "\0queue/semaphore/a\0f", "\0constructor"]) {
    const { report } = await splitFiles(scope, [shardWith(key).backUp(scope)], { shards: 2 });
    assert.match(
      report.problems.join(),
      `cannot split the internal rows of the kind ${kindOf(key)};`,
    );
  }
});

scopedTest("an unfinished erasure of the records of jobs is a problem", async (scope) => {
  const parents = [shardWith("\0ended-range/1").backUp(scope)];
  const { report } = await splitFiles(scope, parents, { shards: 2 });
  assert.match(report.problems.join(), /were being erased; make a new backup/);
});

scopedTest("an unknown feature stops the split", async (scope) => {
  const shard = new SourceShard();
  shard.applied = {
    ...shard.applied,
    configuration: configuration(members.members, { features: ["later"] }),
  };
  await rejects(
    splitFiles(scope, [shard.backUp(scope)], { shards: 2 }),
    /needs the features later/,
  );
});

scopedTest("a unique index is a problem only if the split would divide its keys", async (scope) => {
  const problemsOf = async (definition: Omit<FieldIndexDefinition, "flat">, shards: number) => {
    const shard = new SourceShard();
    const command = encodeIndexCommand({ op: "create", ...definition, flat: false });
    shard.run(
      frameCommand({ origin: nodeId(1), runId: 1, sequence: 1 }, command, indexMachineNumber),
    );
    return (await splitFiles(scope, [shard.backUp(scope)], { shards })).report.problems.join();
  };
  const byEmail = { prefix: "user/", fields: ["email"], unique: true };
  assert.match(await problemsOf(byEmail, 2), "user/ email --unique would be on several shards");
  assert.is(await problemsOf(byEmail, 1), "");
  assert.is(await problemsOf({ ...byEmail, prefix: "{shop}user/" }, 2), "");
  assert.is(await problemsOf({ prefix: "user/", fields: ["tags[]"] }, 2), "");
});

scopedTest("Deno KV moves into one shard, and is a problem with more shards", async (scope) => {
  const parents = [shardWith("\0deno/app\0k").backUp(scope)];
  const { paths, report } = await splitFiles(scope, parents, { shards: 1 });
  assert.equal(
    [report.problems, listed(machineFrom(scope, paths[0] ?? ""), "\0deno/").length],
    [[], 1],
  );
  const more = await splitFiles(scope, parents, { shards: 2 });
  assert.match(more.report.problems.join(), 'the Deno KV database "app" cannot have shards');
});

scopedTest(
  "beyond eight shards, a retry counts once after the inherited requests have expired",
  async (scope) => {
    const first = await splitFiles(scope, [new SourceShard().backUp(scope)], { shards: 2 });
    const parents = first.paths.map((path) => new SourceShard(path));
    for (const parent of parents) parent.run(once("inherited", { op: "delete", key: "n" }));
    const { paths } = await splitFiles(
      scope,
      parents.map((parent) => parent.backUp(scope)),
      { shards: 10 },
    );
    // Shard 8 numbers new requests like shard 0, but its parent is shard 1.
    const store = machineFrom(scope, must(paths[8], "there are ten shards"));
    const request = once("new", increment("n"));
    const result = runIn(store, request, requestKnownMs);
    store.sync();
    deepStrictEqual(runIn(store, request), result);
  },
);

test.run();
