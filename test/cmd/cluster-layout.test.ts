/** The nodes that the flags of `kv cluster` stand for. */

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { clusterLayout, rememberLayout } from "../../cmd/serve/cluster-layout.ts";
import type { LayoutFlagValues } from "../../cmd/serve/layout-flags.ts";
import { builtInCluster } from "../../node/config/cluster-plan.ts";
import { NodeSettings } from "../../node/config/node-settings.ts";

let directory = "";
test.before.each(() => void (directory = mkdtempSync(join(tmpdir(), "kv-layout-"))));
test.after.each(() => rmSync(directory, { recursive: true }));

const layoutOf = (flags: LayoutFlagValues, cluster?: string) =>
  clusterLayout(
    flags,
    new NodeSettings({ "data-dir": directory, ...(cluster && { cluster }) }, {}),
  );

/** The id and zone of each node, with a star for a voter. */
const shapeOf = (flags: LayoutFlagValues, cluster?: string): string =>
  layoutOf(flags, cluster)
    .nodes.map(({ id, isVoter, flags: { zone = "" } }) => `${id}${zone}${isVoter ? "*" : ""}`)
    .join(" ");

test("without its own flags, the nodes get no further flag, and nothing is remembered", () => {
  const { nodes, flags } = layoutOf({});
  assert.equal([flags, nodes.map((node) => node.flags)], [null, [{}, {}, {}]]);
  assert.is(shapeOf({}, `${builtInCluster},7=127.0.0.1:1/127.0.0.1:2`), "1* 2* 3* 7*");
});

test("the first nodes vote, and the zones go round", () => {
  assert.is(shapeOf({ nodes: "9", zones: "3" }), "1a* 2b* 3c* 4a 5b 6c 7a 8b 9c");
  assert.is(shapeOf({ nodes: "6", voters: "5", zones: "x, y" }), "1x* 2y* 3x* 4y* 5x* 6y");
  assert.is(shapeOf({ nodes: "1" }), "1*");
});

test("a learner has the next ports, and knows the voters", () => {
  const { nodes } = layoutOf({ nodes: "9" });
  assert.is(nodes[0]?.flags.cluster, builtInCluster);
  assert.is(nodes[8]?.flags.cluster, `${builtInCluster},9=127.0.0.1:63009/127.0.0.1:8009`);
});

test("a remembered flag counts unless it is given", () => {
  rememberLayout(directory, { nodes: "4", zones: "2" });
  assert.is(shapeOf({}), "1a* 2b* 3a* 4b");
  assert.equal(layoutOf({ nodes: "5" }).flags, { nodes: "5", zones: "2" });
});

test("fewer nodes are rejected while one of the others has a directory", () => {
  mkdirSync(join(directory, "node-3"));
  assert.throws(() => layoutOf({ nodes: "2" }), /leaves out node-3 in .*kv member remove/);
  rememberLayout(directory, { nodes: "9" });
  mkdirSync(join(directory, "node-5"));
  assert.throws(() => layoutOf({ nodes: "4" }), /leaves out node-5 in/);
  assert.is(shapeOf({ nodes: "5" }), "1* 2* 3* 4 5");
});

test("a wrong flag or file is one line that names it", () => {
  const wrong: readonly (readonly [LayoutFlagValues, RegExp])[] = [
    ...["0", "", "x", "1.5", "1000"].map((nodes) => [{ nodes }, /^--nodes: .* from 1 to/] as const),
    [{ voters: "4" }, /^--voters: "4" is not 3 or 5/],
    [{ voters: "5" }, /add --nodes 5/],
    ...["", "a b", "a,,b"].map((zones) => [{ zones }, /^--zones: .* not a zone/] as const),
    ...["0", "27"].map((zones) => [{ zones }, /^--zones: use a number/] as const),
    [{ zones: "a,b,a" }, /zone a is given twice/],
  ];
  for (const [flags, message] of wrong) assert.throws(() => layoutOf(flags), message);
  assert.throws(() => layoutOf({ nodes: "2" }, "1=localhost:1/localhost:2"), /:2 is given twice/);
  writeFileSync(join(directory, "cluster.json"), '{"nodes":"x"}');
  assert.throws(() => layoutOf({}), /^nodes in .*cluster\.json: "x"/);
  writeFileSync(join(directory, "cluster.json"), "{");
  assert.throws(() => layoutOf({}), /cluster\.json has no flags/);
});

test.run();
