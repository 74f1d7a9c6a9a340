/** Entries of a chain that share a stored request get the responses that they get with a stored request each. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { MapRequests } from "../../lab/state/map-requests.ts";
import { MapRows } from "../../lab/state/map-rows.ts";
import { Random } from "../raft/random.ts";
import type { Command } from "../../server/state/commands/command.ts";
import { transactionOf, type TransactionCommand } from "../../server/state/commands/transaction.ts";
import { encodeResult } from "../../server/state/commands/result-codec.ts";
import { rulesIn } from "../../server/state/rules.ts";
import { execute } from "../../server/state/keys/execute.ts";
import { partKey } from "../../server/state/keys/joined-results.ts";
import { dayLife, requestCount, requestKeptMs } from "../../server/state/port/stored-requests.ts";
import { copyState, failing, withScene, type Scene } from "./store-scene.ts";

const features = ["result-codes", "lasting-requests"];
const joining = [...features, "joined-results"];

const incr = transactionOf([], { op: "incr", key: "n", by: 1n, min: null, max: null });
const get = (key: string) => transactionOf([], { op: "get", key });
const put = (key: string, bytes: number): Command => ({
  ...{ op: "put", key, contentType: null },
  value: new Uint8Array(bytes),
});

function chain(stem: string, calls: readonly TransactionCommand[], fingerprintByte = 0): Command[] {
  const keyOf = (at: number): string => (at === 0 ? stem : partKey(stem, at));
  return calls.map((call, at) => ({
    ...{ op: "once", requestKey: keyOf(at), fingerprint: new Uint8Array(32).fill(fingerprintByte) },
    command: {
      ...{ op: "batch", transactions: [call], failsAfterLarge: true },
      ...{ after: at === 0 ? null : keyOf(at - 1), hasNext: at + 1 < calls.length },
    },
  }));
}

const increments = (count: number) => Array.from({ length: count }, () => incr);
const recordCount = ({ store }: Scene): number => requestCount(store.requests, dayLife.keys);

test("a chain has a record for each entry before the feature, and few records with it", () => {
  withScene((scene) => {
    scene.bringIntoForce(features);
    for (const entry of chain("before", increments(64))) scene.do(entry);
    assert.is(recordCount(scene), 64);
    scene.bringIntoForce(joining);
    for (const entry of chain("after", increments(64))) scene.do(entry);
    assert.is(recordCount(scene), 64 + 3);
  });
});

test("the stored form of joined results never changes", () => {
  withScene((scene) => {
    scene.bringIntoForce(joining);
    for (const entry of chain("r", [get("a"), get("a"), get("a")])) scene.do(entry);
    const part = (revision: number) => `c41409dc000103c3d3000000000000000${revision}dc000103c0`;
    const answer = scene.store.requests.find("r 1 ")?.answer ?? [];
    assert.is(Buffer.from(answer).toString("hex"), `0002${part(3)}${part(4)}`);
  });
});

test("a chain that is cut after any entry is completed by its retry, and each call is executed once", () => {
  withScene((scene) => {
    scene.bringIntoForce(joining);
    const length = 36;
    for (let cut = 1; cut <= length; cut++) {
      const entries = chain(`r${cut}`, increments(length));
      const first = entries.slice(0, cut).map((entry) => scene.do(entry, cut));
      scene.reopen();
      const retried = entries.map((entry) => scene.do(entry, cut + (cut % 2)));
      assert.equal(retried.slice(0, cut), first);
      assert.is(new TextDecoder().decode(scene.get("n")?.value), String(cut * length));
    }
  });
});

test("the result of a part that a retry executes is kept for a day from that retry", () => {
  withScene((scene) => {
    scene.bringIntoForce(joining);
    const entries = chain("r", increments(3));
    for (const entry of entries.slice(0, 2)) scene.do(entry, 0);
    const retried = entries.map((entry) => scene.do(entry, 1));
    const late = entries.map((entry) => scene.do(entry, requestKeptMs));
    assert.equal([late[1]?.op, late[2]], ["mismatch", retried[2]]);
  });
});

test("joining changes no response, over lost entries, reused keys, flushes, restarts and snapshots", () => {
  for (const seed of [1, 2, 3]) {
    withScene((first, second) => {
      const random = new Random(seed);
      const [rows, requests] = [new MapRows(new Map()), new MapRequests()];
      let [scene, other, timeMs] = [first, second, 0];
      const compare = (command: Command): void => {
        const result = scene.do(command, timeMs);
        const entry = { index: scene.store.applied.appliedIndex, timeMs };
        const unjoined = rulesIn({ features });
        const apart = { command, entry, rules: unjoined };
        const [found, expected] = [result, execute(rows, requests, apart)].map((each) =>
          each.op === "mismatch" ? each.why : Buffer.from(encodeResult(each)).toString("hex"),
        );
        assert.is(found, expected, `seed ${seed}, entry ${entry.index}`);
      };
      const disturb = (): void => {
        failing.sql = random.below(20) === 0 ? "INSERT INTO request" : null;
        if (random.below(4) === 0) scene.store.flushSome(1 + random.below(2));
        failing.sql = null;
        if (random.below(40) === 0) timeMs++;
        if (random.below(300) === 0) scene.reopen();
        if (random.below(600) > 0) return;
        copyState(scene, other);
        [scene, other] = [other, scene];
      };
      scene.bringIntoForce(features);
      compare(put("long", 700));
      compare(put("too large", 5_000));
      const chains = Array.from({ length: 12 }, (_, at) => {
        const calls = increments(2 + random.below(70)).map((call) =>
          random.below(10) > 0 ? call : get(random.below(15) > 0 ? "long" : "too large"),
        );
        return chain(`r${at % 10}`, calls, at);
      });
      for (let step = 0; step < 100; step++) {
        if (step === 5) scene.bringIntoForce(joining);
        if (random.below(8) === 0) timeMs += requestKeptMs * random.pick([0.75, 1.25]);
        const entries = random.pick(chains);
        const lost = random.below(2 * entries.length);
        for (const entry of entries.filter((_, at) => at !== lost)) {
          compare(entry);
          disturb();
        }
      }
      copyState(scene, other);
    });
  }
});

test.run();
