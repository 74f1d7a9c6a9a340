/** A tree of jobs is cancelled above the quota. The nodes are simulated. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Quota } from "../../../../../../server/replica/loop/space/quota.ts";
import { startWorker, story, until } from "../job-scene.ts";
import { rejection } from "../../../../../lab/relayed-client.ts";

for (const valueBytes of [1, 20_000])
  story(
    `above the quota, a parent of ${valueBytes} bytes is cancelled with its children`,
    async (lab) => {
      const [parents, parts] = [lab.kv.jobs("q"), lab.kv.jobs("parts")];
      const values = Array.from({ length: 20 }, () => "x".repeat(20_000));
      const worker = startWorker(parents, (job) => job.children("all", parts, values));
      await parents.add("y".repeat(valueBytes), { id: "j" });
      await until(lab, async () => (await parents.get("j"))?.waitsFor);
      await worker.stop();
      const bytes = Object.getOwnPropertyDescriptor(Quota.prototype, "bytes") ?? {};
      // The cluster of a story has no option for a quota.
      Object.defineProperty(Quota.prototype, "bytes", { get: () => -1 });
      try {
        assert.is((await rejection(parents.add("more"))).code, "no_space");
        assert.ok(await parents.cancel("j"));
      } finally {
        Object.defineProperty(Quota.prototype, "bytes", bytes);
      }
      assert.equal(
        [await parents.get("j"), await parts.count()],
        [undefined, { due: 0, later: 0 }],
      );
    },
  );

test.run();
