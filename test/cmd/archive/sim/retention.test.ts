/** `--keep` deletes old objects, and nothing that a kept time needs. */

import { setImmediate as nextTurn } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { SeededRandom } from "../../../../lab/world/random.ts";
import { SimTime } from "../../../../lab/world/time.ts";
import { scenario } from "../../../e2e/scope.ts";
import { ArchiveChecks } from "./checks.ts";
import { SimCluster } from "./cluster.ts";
import { ArchiverMachine, type World } from "./machine.ts";
import { SimStore } from "./store.ts";

const keepMs = 12_000;
/** The first bases are stored at this time. */
const recordedMs = 4_000;

scenario(
  "the oldest kept time can always be restored, in a busy and an idle keyspace",
  async (scope) => {
    const [random, time] = [new SeededRandom(1), new SimTime()];
    const cluster = new SimCluster(time, scope.temporaryDirectory());
    scope.onEnd(() => cluster.groups.forEach((group) => group.close()));
    const store = new SimStore(random.stream("store"));
    const errors: unknown[] = [];
    const world: World = {
      time,
      cluster,
      store,
      keepMs,
      baseEveryMs: 8_000,
      spoolBytes: 1e9,
      keys: null,
      hasWrongKeys: false,
      note: () => {},
      fail: (error) => void errors.push(error),
    };
    const checks = new ArchiveChecks(world);
    cluster.addGroup();
    cluster.group(1).put("idle", "value");
    new ArchiverMachine("a", world, random).start();

    const seen = new Set<string>();
    for (let ms = 1_000; ms <= 40_000; ms += 1_000) {
      do await nextTurn();
      while (time.step(ms));
      cluster.group(0).put("busy", String(ms));
      for (const name of store.objects.keys()) seen.add(name);
      if (ms < recordedMs + keepMs) continue;
      for (const keyspace of ["default", "shop"])
        await checks.checkRestore(keyspace, { kind: "time", ms: cluster.wallMs - keepMs });
    }
    assert.equal(errors, []);
    const deleted = [...seen].filter((name) => !store.objects.has(name));
    for (const folder of ["base/", "log/"])
      assert.ok(
        deleted.some((name) => name.startsWith(folder)),
        `nothing in ${folder} was deleted`,
      );
  },
);

test.run();
