/** A restore looks ahead in the files of its shards, and then continues from where it was. */

import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import "../../../server/app/domains.ts";
import { Archive } from "../../../cmd/archive/read/archive.ts";
import { RestorePlanner } from "../../../cmd/archive/restore/plan.ts";
import { withRebuiltState } from "../../../cmd/archive/restore/rebuild.ts";
import { DirectoryStore } from "../../../cmd/archive/store/directory-store.ts";
import { root } from "../../e2e/executable.ts";
import { scenario } from "../../e2e/scope.ts";
import "../../../server/app/domains.ts";

scenario("entries after the target leave no trace in the rebuilt shards", async (scope) => {
  const directory = scope.temporaryDirectory();
  execFileSync("tar", ["xzf", join(root, "test/e2e/archive/format-1.tgz"), "-C", directory]);
  const archive = new Archive(new DirectoryStore(join(directory, "archive")));
  const warn = (): void => {};
  const planner = new RestorePlanner(archive, await archive.newest(warn));
  const target = { kind: "time", ms: Date.parse("2026-12-28T18:09:46.645Z") } as const;
  const [plan] = await planner.plan({ target, keyspace: "shop", withOthers: false, warn });
  assert.ok(plan);
  assert.ok(
    plan.shards.every(({ point, next }) => next.through > point.from),
    "both look ahead",
  );
  await withRebuiltState({ archive, warn }, [plan], async ({ source, lines }) => {
    for (const [shard, { next }] of plan.shards.entries()) {
      const revision = await source.read(
        "shop",
        shard,
        async ({ head }) => head.applied.appliedIndex,
      );
      assert.ok(revision < next.revision, lines.join());
    }
  });
});

test.run();
