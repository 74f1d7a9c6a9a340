/** The rules of `--features-of`. `test/released/held-upgrade.long.test.ts` goes back to the released executables. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { nodeConfig } from "../../node/config/node-config.ts";
import { setupOf, setupOfService } from "../../node/flags.ts";
import { version } from "../../node/process/version.ts";
import { type EmbeddedNode, startNode } from "../../node/start-node.ts";
import { renderStatus } from "../../server/domains/cluster/status-text.ts";
import {
  baseline,
  featuresOfRelease,
  heldReleases,
  isOnRequest,
} from "../../server/state/features/known-features.ts";
import type { Status } from "../../server/store/store.ts";
import { formationMs } from "../e2e/cluster.ts";
import { freePorts } from "../e2e/ports.ts";
import { scopedTest } from "../e2e/scope.ts";
import { until } from "../e2e/wait.ts";
import { releasedFeatures as heldFeatures } from "../released/held-releases.ts";
import { startMembers } from "./embedded-nodes.ts";
import { startSingleNode } from "./single-node.ts";

const featuresOf = "2.0.0";
const newer = "release-3";

const ask = (node: EmbeddedNode, path: string, init?: RequestInit): Promise<Response> =>
  node.fetch(new Request(`http://localhost${path}`, init));
const statusAt = async (node: EmbeddedNode, base = ""): Promise<Status> =>
  (await (await ask(node, `${base}/v1/status`)).json()) as Status;
const untilEnabled = (node: EmbeddedNode, feature: string) =>
  until(`${feature} is in force`, formationMs, async () =>
    (await statusAt(node)).features?.includes(feature),
  );

test("a hold has exactly the features of the released executable", () => {
  assert.equal(featuresOfRelease(featuresOf).toSorted(), heldFeatures);
  assert.equal(
    baseline,
    heldFeatures.filter((name) => !isOnRequest(name)),
  );
  assert.equal(heldReleases, [featuresOf, version]);
});

test("the flag and the variable take a release, and an error lists the releases", () => {
  const holdOf = (text: string) => nodeConfig({ nodeid: "1" }, { KV_FEATURES_OF: text }).featuresOf;
  assert.equal(["2.0.0", ""].map(holdOf), ["2.0.0", null]);
  assert.is(nodeConfig({ nodeid: "1", "features-of": "2.0.0" }, {}).featuresOf, "2.0.0");
  for (const text of ["1.0.0", "2.0", "v2.0.0", "99.0.0"])
    assert.throws(() => holdOf(text), /KV_FEATURES_OF \S+ is not one of 2\.0\.0, 3\.0\.0/);
  for (const text of ["1.1.0", "1.4.0"])
    assert.throws(
      () => holdOf(text),
      /end the hold by restarting each node on 2\.0\.0 without it first/,
    );
});

scopedTest(
  "a node with options takes the hold from the variable, unless it has the option",
  async (scope) => {
    process.env["KV_FEATURES_OF"] = featuresOf;
    scope.onEnd(() => void delete process.env["KV_FEATURES_OF"]);
    const setups = [
      setupOf({ id: 1 }),
      setupOfService({ id: 1 }, []),
      setupOf({ id: 1, featuresOf: version }),
    ];
    assert.equal(
      setups.map(({ config }) => config().featuresOf),
      [featuresOf, featuresOf, version],
    );
  },
);

scopedTest(
  "one member holds a new cluster and its shards, until it restarts without the hold",
  async (scope) => {
    const { nodes, options } = await startMembers(scope, (given) =>
      startNode({ ...given, zone: `zone-${given.id}`, ...(given.id === 3 && { featuresOf }) }),
    );
    const [free, , held] = nodes;
    for (const node of nodes) await untilEnabled(node, "job-options");
    await until(
      "a keyspace has its only replicas on a node without a hold",
      formationMs,
      async () => {
        const body = JSON.stringify({ name: "mail", shards: 2, replicas: 1, zones: ["zone-1"] });
        const response = await ask(free, "/v1/keyspaces", {
          method: "POST",
          headers: { "content-type": "application/json" },
          body,
        });
        const { features } = await statusAt(free, "/keyspaces/mail/shards/1");
        assert.equal(features, heldFeatures, await response.text());
        return true;
      },
    );
    const status = await statusAt(free);
    assert.equal([status.features, status.featuresOf], [heldFeatures, undefined]);
    assert.match(renderStatus(status), /^member +3, .*held to 2\.0\.0$/m);
    assert.match(renderStatus(await statusAt(held)), /^hold +features of 2\.0\.0/m);

    await held.stop();
    const again = await startNode(options[2]);
    scope.onEnd(() => again.stop());
    await untilEnabled(free, newer);
  },
);

scopedTest("a single node is held, and rejects a hold that comes too late", async (scope) => {
  const options = { single: true, dataDir: scope.temporaryDirectory(), log: () => {} } as const;
  {
    await using node = await startNode({ ...options, featuresOf });
    await node.kv.put("a", "kept");
    assert.equal(
      (await statusAt(node)).features,
      heldFeatures.filter((name) => !isOnRequest(name)),
    );
  }
  {
    await using node = await startNode(options);
    await untilEnabled(node, newer);
  }
  const said = await startNode({ ...options, featuresOf }).then(
    (node) => node.stop().then(() => "started"),
    String,
  );
  assert.match(said, /featuresOf.* already in force: .*release-3/, said);
  await using node = await startNode(options);
  assert.is((await node.kv.get("a"))?.text(), "kept");
});

scopedTest(
  "a held standby and a new held member take no newer feature, and name the flag",
  async (scope) => {
    const { node, raft, port } = await startSingleNode(scope);
    await untilEnabled(node, newer);
    const ports = await freePorts(4);
    const own = (at: number): string => `2=127.0.0.1:${ports[at]}/127.0.0.1:${ports[at + 1]}`;
    for (const role of [
      { cluster: own(0), follow: `127.0.0.1:${port}` },
      { cluster: `1=127.0.0.1:${raft}/127.0.0.1:${port},${own(2)}` },
    ]) {
      let log = "";
      scope.onFailure(() => log);
      await using held = await startNode({
        ...role,
        id: 2,
        featuresOf,
        dataDir: scope.temporaryDirectory(),
        log: (line) => void (log += `${line}\n`),
      });
      await until("the log names the flag", formationMs, () => log.includes("--features-of 2.0.0"));
      assert.equal((await statusAt(held)).features, []);
    }
  },
);

test.run();
