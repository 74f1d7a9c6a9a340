/** Exports with dates, and `--hold-dates`, with the last version that has no dates. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster } from "../e2e/cluster.ts";
import { releasedExecutable } from "../e2e/executable.ts";
import { createKeyspaceAt } from "../e2e/keyspaces.ts";
import { scenario } from "../e2e/scope.ts";
import { scripts } from "../e2e/shell-scripts.ts";
import { skipped } from "../harness/skipped.ts";
import { buildReleased, whyNoHistory } from "./history.ts";

const release = "6755b4cf";
const dated = ["a", "b", "c", "d", "e", "f"].map((key) =>
  JSON.stringify({
    key: `${key}/1`,
    value: "v",
    contentType: null,
    ttlMs: 600_000,
    kvExpiresAtMs: 1e13,
  }),
);

scenario(
  "during an upgrade, no date is lost silently, and a backup gets no hold",
  async (scope) => {
    const lack = whyNoHistory(release);
    if (lack !== null) return skipped(lack);
    buildReleased(scope, release);
    const cluster = await Cluster.start(scope, { size: 2, forms: [release, "executable"] });
    await createKeyspaceAt(cluster.node(1), { name: "shop", replicas: 1, shards: 2 });
    const run = scripts(scope, `127.0.0.1:${cluster.node(1).httpPort}`);
    await run(`echo '${dated.join("\n")}' > file`);
    for (const { httpPort } of cluster.nodes) {
      for (const keyspace of ["default", "shop"]) {
        const { code, err } = await run(
          `$kv import file --keyspace ${keyspace} --endpoints 127.0.0.1:${httpPort}`,
        );
        assert.match(err, /has a date, .*upgrade all nodes.*--hold-dates.*; 0 keys were imported/);
        assert.is(code, 1);
      }
      assert.match(
        (await run(`$kv dates resume --endpoints 127.0.0.1:${httpPort}`)).err,
        /update them first|older version/,
      );
    }
    const withTtls = /^imported 6 keys\n(?:\{.*"ttlMs":\d+\}\n){6}$/;
    assert.match((await run("$kv import file --hold-dates; $kv export")).out, withTtls);
    const old = await run(
      `${releasedExecutable(release)} import file --prefix old/; $kv export old/`,
    );
    assert.match(old.out, withTtls);
    assert.match(old.err, "not imported, because there is a value: kvExpiresAtMs");

    const restored = await run(
      "$kv backup all && $kv restore all --data-dir new --hold-dates && $kv check --data-dir new",
    );
    assert.is(restored.code, 0, restored.err);
    assert.not.match(restored.out, "their date");
  },
);

test.run();
