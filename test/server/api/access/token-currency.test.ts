/** When the tokens of a node count for requests to keyspaces. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { TokenCurrency, doubtAt } from "../../../../server/api/access/token-currency.ts";
import { hasNewerTokens } from "../../../../server/replica/members/node-report.ts";
import { encodeJson } from "../../../../server/protocol/peer-json.ts";
import { staleFailure } from "../../../../server/store/failure.ts";
import { TestTime } from "../../../test-time.ts";

function scene(ageMs: number | null) {
  const time = new TestTime();
  const node = { ageMs, hasLeader: false, othersHaveNewer: false, questions: 0 };
  const currency = new TokenCurrency({
    clock: time.clock(),
    isBehind: () => node.ageMs === null || node.ageMs > 5_000,
    doubt: () => doubtAt(node.ageMs),
    async refresh() {
      if (!node.hasLeader) return staleFailure("no leader");
      node.ageMs = 0;
      return null;
    },
    async othersHaveNewer() {
      node.questions++;
      return node.othersHaveNewer;
    },
  });
  const pass = async (ms: number): Promise<void> => {
    time.run(ms);
    await new Promise((resolve) => setImmediate(resolve));
  };
  return { currency, node, pass, detail: async () => (await currency.check())?.detail ?? "" };
}

test("a node that is up to date asks no other", async () => {
  const { currency, node, pass } = scene(100);
  assert.is(currency.check(), null);
  await pass(5_000);
  assert.is(node.questions, 0);
});

test("without a leader, requests go on for ten minutes, and then streams end too", async () => {
  const { currency, node, pass, detail } = scene(599_000);
  const { doubted } = currency;
  assert.equal(await Promise.all([detail(), detail()]), ["", ""]);
  assert.is(node.questions, 1);
  await pass(1_000);
  assert.equal([currency.check(), doubted.aborted], [null, false]);
  node.ageMs = 601_000;
  assert.match(await detail(), "for 10 minutes");
  await pass(1_000);
  assert.ok(doubted.aborted);
});

test("a node stops as soon as another one has newer tokens, until it has caught up", async () => {
  const { currency, node, pass, detail } = scene(6_000);
  const { doubted } = currency;
  assert.is(await detail(), "");
  node.othersHaveNewer = true;
  await pass(1_000);
  assert.ok(doubted.aborted);
  assert.match(await detail(), "newer tokens");
  node.hasLeader = true;
  assert.equal([await detail(), currency.doubted.aborted], ["", false]);
});

test("after a pause, the first request waits for the other nodes", async () => {
  const { node, detail } = scene(60_000);
  node.othersHaveNewer = true;
  assert.match(await detail(), "newer tokens");
});

test("a restarted node serves when it has caught up once", async () => {
  const { node, detail } = scene(null);
  assert.match(await detail(), "since its start");
  node.hasLeader = true;
  assert.is(await detail(), "");
});

test("only other tokens in a later state are newer", () => {
  const isNewer = (told: object) =>
    hasNewerTokens(encodeJson(told), { appliedIndex: 5, tokens: "a" });
  assert.ok(isNewer({ appliedIndex: 6, tokens: "b" }));
  assert.not.ok(isNewer({ appliedIndex: 6, tokens: "a" }));
  assert.not.ok(isNewer({ appliedIndex: 4, tokens: "b" }));
});

test.run();
