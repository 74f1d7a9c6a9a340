/** Nodes of 2.0.0 and of this version, on each runtime, encrypt their connections to each other. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { lastRelease } from "../e2e/executable.ts";
import { scenario } from "../e2e/scope.ts";
import { skipped } from "../harness/skipped.ts";
import { whyNoHistory } from "./history.ts";
import { replaceNode, startReleased, underLoad } from "./upgrade.ts";

scenario("a cluster with a secret is upgraded under load, and stays encrypted", async (scope) => {
  const secret = join(scope.temporaryDirectory(), "secret");
  writeFileSync(secret, "a secret of both versions\n", { mode: 0o600 });
  const released = await startReleased(scope, lastRelease, ["--secret-file", secret]);
  if (released === null) return skipped(whyNoHistory(lastRelease) ?? "");
  const { cluster } = released;
  await underLoad(scope, released, { name: "encrypted", seed: 3 }, [
    () => replaceNode(cluster, 1, "executable"),
    () => replaceNode(cluster, 2, "deno"),
    () => replaceNode(cluster, 3, "node"),
  ]);
  for (const node of cluster.nodes)
    assert.ok((await node.status()).features?.includes("encrypted-peers"));
});

test.run();
