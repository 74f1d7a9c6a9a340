/** Stored requests with the feature `lasting-requests`: only time deletes a key, on SQLite as in memory. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { MapRequests } from "../../lab/state/map-requests.ts";
import { MapRows } from "../../lab/state/map-rows.ts";
import { configuration, encodeConfiguration } from "../../server/raft/configuration.ts";
import { index } from "../../server/raft/entry.ts";
import {
  fingerprintBytes,
  type Command,
  type PlainCommand,
} from "../../server/state/commands/command.ts";
import { transactionOf } from "../../server/state/commands/transaction.ts";
import { rulesIn } from "../../server/state/rules.ts";
import { execute } from "../../server/state/keys/execute.ts";
import { executeOnce } from "../../server/state/keys/once.ts";
import { requestsMax } from "../../server/state/earlier/earlier-requests.ts";
import {
  dayLife,
  requestCount,
  requestKnownMs,
  requestQueues,
  shortRequestKeptMs,
} from "../../server/state/port/stored-requests.ts";
import { Random } from "../raft/random.ts";
import { copyState, failing, members, none, withScene, type Scene } from "./store-scene.ts";

const fingerprint = new Uint8Array(fingerprintBytes);
const increment = transactionOf([], { op: "incr", key: "n", by: 1n, min: null, max: null });
const read = transactionOf([], { op: "get", key: "large" });
const sweep = { op: "expire" } as const;

const once = (requestKey: string, command: PlainCommand = increment) =>
  ({ op: "once", requestKey, fingerprint, command }) as const;
const shortly = (key: string, command?: PlainCommand) =>
  ({ ...once(key, command), isShortLived: true }) as const;
const putLarge = (bytes: number) =>
  ({ op: "put", key: "large", value: new Uint8Array(bytes), contentType: null }) as const;

function activate(scene: Scene): void {
  const features = ["lasting-requests", "result-codes"];
  const next = configuration(members.members, { features });
  scene.store.apply(scene.entry("configuration", encodeConfiguration(next)));
}

/** The number of records in each queue: keys and large results of a day, and then of a short life. */
const counts = ({ store }: Scene): number[] =>
  requestQueues.map((queue) => requestCount(store.requests, queue));

test("requests from before the feature are answered after it, and large results push no key out", () => {
  withScene((scene) => {
    scene.do(putLarge(1 << 20));
    const small = scene.do(once("small before"));
    const large = scene.do(once("large before", read));
    activate(scene);
    const first = scene.do(once("first", read));
    assert.equal(scene.do(once("first", read)).op, "transaction");
    for (let at = 0; at < 70; at++) scene.do(once(`r${at}`, read));
    scene.reopen();
    assert.equal(counts(scene), [73, 64, 0, 0]);
    assert.equal(scene.do(once("small before")), small);
    for (const [key, revision] of [
      ["large before", "revision" in large && large.revision],
      ["r69", 76],
    ] as const) {
      const again = scene.do(once(key, read));
      assert.is(again.op === "transaction" && again.revision, revision);
    }
    const dropped = scene.do(once("first", read));
    assert.ok(dropped.op === "large" && first.op === "transaction");
    assert.is(dropped.revision, first.revision);
  });
});

test("the number of keys has no maximum", () => {
  const records = Array.from({ length: requestsMax }, (_, at) => {
    return {
      number: at + 1,
      key: `r${at}`,
      fingerprint,
      answer: none,
      timeMs: 0,
      bytesEver: 1_000 * at,
    };
  });
  const requests = new MapRequests(records);
  const run = () => ({ op: "delete", deleted: 0, revision: index(1) }) as const;
  executeOnce(requests, once("new"), {
    index: index(requestsMax + 1),
    timeMs: 1,
    rules: rulesIn({ features: ["lasting-requests"] }),
    run,
  });
  assert.is(requestCount(requests, dayLife.keys), requestsMax + 1);
});

test("keys with a short life leave before older keys, a few with each entry, also without new requests", () => {
  withScene((scene) => {
    activate(scene);
    const old = scene.do(once("day"));
    for (let at = 0; at < 300; at++) scene.do(shortly(`s${at}`), 1);
    scene.store.flush();
    scene.do(sweep, shortRequestKeptMs);
    assert.equal(counts(scene), [1, 0, 300, 0]);
    scene.do(shortly("new"), shortRequestKeptMs + 1);
    assert.equal(counts(scene), [1, 0, 299, 0]);
    assert.equal(scene.do(sweep, shortRequestKeptMs + 1), {
      op: "expired",
      keys: [],
      requests: 200,
    });
    scene.do(sweep, 3 * shortRequestKeptMs);
    scene.reopen();
    assert.equal(counts(scene), [1, 0, 0, 0]);
    assert.equal(scene.do(once("day"), 3 * shortRequestKeptMs), old);
    scene.do(sweep, requestKnownMs);
    scene.reopen();
    assert.equal(counts(scene), [0, 0, 0, 0]);
    assert.is(scene.store.digest().bookHash, "0".repeat(16));
  });
});

test("before the feature, an `expire` command deletes no request", () => {
  withScene((scene) => {
    scene.do(once("a"));
    assert.equal(scene.do(sweep, 2 * requestKnownMs), { op: "expired", keys: [] });
    assert.equal(counts(scene), [1, 0, 0, 0]);
  });
});

test("before the feature, requests are deleted exactly as in released versions", () => {
  withScene((scene) => {
    const hashes: string[] = [];
    const many = (prefix: string, count: number, timeMs: number, command?: PlainCommand): void => {
      for (let at = 0; at < count; at++) scene.do(once(prefix + at, command), timeMs + at);
      scene.reopen();
      hashes.push(scene.store.digest().bookHash);
    };
    scene.do(putLarge(1 << 20));
    many("a", 200, 0);
    many("outdated", 2, requestKnownMs + 150);
    many("too large", 66, requestKnownMs + 160, read);
    many("all outdated", 2, 3 * requestKnownMs);
    // These are the hashes of commit 5e770e62.
    assert.equal(
      [...hashes, scene.store.digest().entryChainHash],
      ["356d5824c017f1c6", "69883293ccbc3b93", "4b17d9c233091eb1", "493dd670396d243e", "2a831f67"],
    );
  });
});

test("the table answers as the store in memory does, over partial and failed flushes, restarts and snapshots", () => {
  for (const seed of [1, 2, 3]) {
    withScene((first, second) => {
      const random = new Random(seed);
      const [rows, requests] = [new MapRows(new Map()), new MapRequests()];
      let [scene, other, timeMs] = [first, second, 0];
      const compare = (command: Command): void => {
        const result = scene.do(command, timeMs);
        const entry = { index: scene.store.applied.appliedIndex, timeMs };
        const expected = execute(rows, requests, {
          command,
          entry,
          rules: rulesIn({ features: ["result-codes", "lasting-requests"] }),
        });
        const what = `seed ${seed}, entry ${entry.index}`;
        assert.is(result.op, expected.op, what);
        assert.is(
          "revision" in result && result.revision,
          "revision" in expected && expected.revision,
          what,
        );
        assert.equal(
          counts(scene),
          requestQueues.map((queue) => requestCount(requests, queue)),
          what,
        );
      };
      activate(scene);
      compare(putLarge(5_000));
      for (let step = 0; step < 600; step++) {
        timeMs +=
          random.below(60) === 0 ? requestKnownMs / 3 : random.below(shortRequestKeptMs / 8);
        const request = random.pick([once, shortly])(
          `r${random.below(40)}`,
          random.pick([increment, read]),
        );
        compare(random.below(5) === 0 ? sweep : request);
        failing.sql = random.below(20) === 0 ? "INSERT INTO request" : null;
        if (random.below(3) === 0) scene.store.flushSome(1 + random.below(2));
        failing.sql = null;
        if (step % 200 === 99) scene.reopen();
        if (step % 200 !== 199) continue;
        copyState(scene, other);
        [scene, other] = [other, scene];
      }
    });
  }
});

test.run();
