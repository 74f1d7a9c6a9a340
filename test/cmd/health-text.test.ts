/** How `kv health` merges what the nodes say. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { findingsText, nodeText, type Health } from "../../cmd/requests/health-text.ts";
import {
  findingLines,
  identifiedLines,
} from "../../server/domains/keyspaces/health/finding-lines.ts";
import type { Finding } from "../../server/domains/keyspaces/health/findings.ts";
import { upkeepWarning } from "../../server/domains/keyspaces/health/upkeep-findings.ts";
import { nodeId } from "../../server/raft/entry.ts";

const node = (id: number, more: Partial<Health> = {}): Health => {
  return { endpoint: `n${id}`, ready: true, serves: true, tookMs: 1, ...more };
};
const unready = { ready: false, serves: false };
const noMajority = "keyspace q: no majority, because nodes 1, 3 are down";
const outage = { problems: [noMajority], down: [{ line: noMajority, nodes: [1, 3] }] };
const fewerCopies = "keyspace q: fewer copies, because node 2 is down";
const loss = { warnings: [fewerCopies], down: [{ line: fewerCopies, nodes: [2] }] };
const doubt =
  "warning: n2 cannot reach nodes 1, 3, but most ready nodes do not report that; check n2 and its network first";

test("a node that most others contradict is not believed on which nodes are down", () => {
  for (const own of [unready, { ready: false }])
    assert.equal(findingsText([node(1, loss), node(2, { ...own, ...outage }), node(3, loss)]), [
      `warning: ${loss.warnings[0]}`,
      doubt,
    ]);
  assert.equal(findingsText([node(1), node(2, { ...unready, ...outage })]), [doubt]);
});

test("nodes are down if no ready node says otherwise, or if half of the ready nodes say so", () => {
  const alone = [node(1, unready), node(2, { ...unready, ...outage }), node(3, unready)];
  assert.equal(findingsText(alone), [`problem: ${outage.problems[0]}`]);
  assert.equal(findingsText([node(1, loss), node(3)]), [`warning: ${loss.warnings[0]}`]);
});

test("the field `down` counts, whatever the sentences say", () => {
  const line = "keyspace q: most voters are unreachable";
  const worded = { ...unready, problems: [line], down: [{ line, nodes: [1, 3] }] };
  assert.equal(findingsText([node(1, loss), node(2, worded), node(3, loss)]), [
    `warning: ${loss.warnings[0]}`,
    doubt,
  ]);
  const path = "node 2: /data/node 1 is down/group-7 belongs to no shard";
  const misleading = node(2, { warnings: [path], down: [] });
  assert.equal(findingsText([node(1), misleading, node(3)]), [`warning: ${path}`]);
});

test("a node whose /readyz is 200 is not called not ready", () => {
  const detail = "3 problems with keyspaces";
  assert.is(nodeText(node(1, { ready: false, detail })), `n1 serves, but reports ${detail}`);
  assert.is(nodeText(node(1, { ...unready, detail: "no leader" })), "n1 is not ready: no leader");
});

const placeOf = (name: string, number = 0) =>
  ({ keyspace: { name }, shard: { number } }) as Finding["place"];

function lag(text: string, more: Partial<Finding> = {}): Finding {
  const [nodes, place] = [[nodeId(2), nodeId(3)], placeOf("default")];
  return { cause: "replica_behind", isProblem: false, nodes, place, text, ...more };
}

function reporting(...findings: Finding[]): Health {
  const { problems, warnings } = findingLines(findings);
  return node(1, { problems, warnings, lines: identifiedLines(findings) });
}

test("findings are merged by cause, nodes, keyspace and shard, whatever their words", () => {
  const merged = (more: Partial<Finding>) =>
    findingsText([reporting(lag("a")), reporting(lag("b", more))]);
  assert.equal(merged({ nodes: [nodeId(3), nodeId(2)] }), ["warning: keyspace default: a"]);
  assert.equal(merged({ isProblem: true }), ["problem: keyspace default: b"]);
  assert.is(merged({ cause: "differs" }).length, 2);
  assert.is(merged({ nodes: [nodeId(2)] }).length, 2);
  assert.is(merged({ place: placeOf("q") }).length, 2);
  assert.is(merged({ place: placeOf("default", 1) }).length, 2);
});

test("a line about more keyspaces replaces a warning, and the problem of a node that is behind", () => {
  const wide = reporting(lag("a"), lag("a", { place: placeOf("q") }));
  const line = "keyspaces default, q: a";
  assert.equal(findingsText([reporting(lag("b")), wide]), [`warning: ${line}`]);
  const own = reporting(lag("b", { isProblem: true }));
  assert.equal(findingsText([{ ...own, ...unready }, wide]), [`problem: ${line}`]);
  assert.equal(findingsText([own, wide]), ["problem: keyspace default: b", `warning: ${line}`]);
});

test("findings about no keyspace are told apart by their subjects", () => {
  const tokens = ["a", "b"].map((text) => upkeepWarning("token_expiring", text));
  const all = ["c", "d"].map((text) =>
    reporting(...tokens, { ...upkeepWarning("archive_behind", text), subject: "/archive" }),
  );
  assert.equal(findingsText(all), ["warning: a", "warning: b", "warning: c"]);
});

test("lines without findings are merged by their text", () => {
  const all = [node(2, { warnings: ["keyspace default: 81 %"] }), reporting(lag("80 %"))];
  for (const order of [all, all.toReversed()]) assert.is(findingsText(order).length, 1);
});

test.run();
