/** Nodes that do not encrypt are replaced by nodes that do, while clients go on. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { scenario } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { skipped } from "../harness/skipped.ts";
import { whyNoHistory } from "./history.ts";
import { replaceNode, startReleased, underLoad } from "./upgrade.ts";

const featuresMs = 10_000;

scenario(
  "a cluster with a secret is upgraded under load, and then refuses nodes that do not encrypt",
  async (scope) => {
    const secret = join(scope.temporaryDirectory(), "secret");
    writeFileSync(secret, "a secret of both versions\n", { mode: 0o600 });
    const released = await startReleased(scope, "5eab9d2", ["--secret-file", secret]);
    if (released === null) return skipped(whyNoHistory("5eab9d2") ?? "");
    const { cluster } = released;
    await underLoad(scope, released, { name: "encrypted", seed: 3 }, [
      () => replaceNode(cluster, 1, "executable"),
      () => replaceNode(cluster, 2, "deno"),
      () => replaceNode(cluster, 3, "node"),
    ]);
    await until("encryption is in force", featuresMs, async () => {
      const { features = [] } = await cluster.node(1).status();
      return features.includes("encrypted-peers");
    });
    const old = cluster.node(3);
    await old.stop();
    old.wipe();
    old.form = "5eab9d2";
    old.start();
    await until("the others refuse the old version", featuresMs, () =>
      /does not know .*encrypted-peers/.test(cluster.node(1).process.stderr),
    );
    assert.not(await old.isReady());
  },
);

test.run();
