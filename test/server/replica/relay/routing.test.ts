/** Which node gets a request for a shard, and when the request is sent again. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { nodeId, type NodeId } from "../../../../server/raft/entry.ts";
import {
  heldRequestsMax,
  ShardRouting,
  type RelayAttempt,
} from "../../../../server/replica/relay/routing.ts";
import { newShard, type Shard } from "../../../../server/state/catalog/catalog.ts";

type Attempt = RelayAttempt<string>;

const leaderlessHoldMs = 2_000;
const [rejected, broken] = [{ kind: "rejected" }, { kind: "broken" }] as const;
const unavailable = (answer: string): Attempt => ({ kind: "unavailable", answer });
const answered = (leader: number | null = null): Attempt => ({
  ...{ kind: "answered", answer: "done" },
  leader: leader === null ? null : nodeId(leader),
});

class Scene {
  nowMs = 0;
  asked: number[] = [];
  silent: number[] = [];
  shard: Shard | null = newShard({
    ...{ group: 1, keyspace: 1, number: 0, clusterId: "c", wanted: [], wallMs: 0, features: [] },
  });
  readonly signal = { aborted: false };
  readonly #routing = new ShardRouting({
    clock: {
      monotonicMs: () => this.nowMs,
      after: (ms, run) => {
        const dueMs = this.nowMs + ms;
        setImmediate(() => {
          this.nowMs = Math.max(this.nowMs, dueMs);
          run();
        });
        return { cancel() {} };
      },
    },
    limits: { leaderlessHoldMs },
    nodesFor: () => [1, 2, 3].map(nodeId),
    isSilent: (id) => this.silent.includes(id),
  });

  /** Resolves to the answer, or to the kind of the result if there is none. */
  async route(kind: "read" | "write", endOf: (to: NodeId) => Attempt): Promise<string> {
    this.asked = [];
    const result = await this.#routing.route({
      ...{ shard: () => this.shard, isWrite: kind === "write", signal: this.signal },
      attempt: async (to) => {
        this.asked.push(to);
        return endOf(to);
      },
    });
    return result.kind === "answered" ? result.answer : result.kind;
  }
}

test("a write is never sent again after a broken relay, and a read is", async () => {
  const endOf = (to: NodeId): Attempt => (to === 1 ? rejected : to === 2 ? broken : answered());
  const [writing, reading] = [new Scene(), new Scene()];
  assert.equal([await writing.route("write", endOf), writing.asked], ["unknown", [1, 2]]);
  assert.equal([await reading.route("read", endOf), reading.asked], ["done", [1, 2, 3]]);
});

test("a request waits while no node has a replica, but not for ever", async () => {
  const scene = new Scene();
  assert.is(
    await scene.route("write", () => (scene.nowMs < 1_000 ? rejected : answered())),
    "done",
  );
  scene.nowMs = 0;
  assert.is(await scene.route("write", () => rejected), "unserved");
  assert.ok(scene.nowMs >= leaderlessHoldMs && scene.nowMs < leaderlessHoldMs + 100);
});

test("replicas that cannot serve are asked once, and the client gets the last reason", async () => {
  const scene = new Scene();
  assert.is(await scene.route("write", (to) => unavailable(`from ${to}`)), "from 3");
  const slow = (to: NodeId): Attempt => {
    scene.nowMs += leaderlessHoldMs;
    return unavailable(`from ${to}`);
  };
  assert.equal([await scene.route("write", slow), scene.asked], ["from 1", [1]]);
});

test("the leader comes first, and nodes that have failed or are silent come last", async () => {
  const scene = new Scene();
  await scene.route("read", (to) => (to === 1 ? broken : answered(4)));
  await scene.route("read", () => answered(3));
  assert.equal(scene.asked, [2]);
  await scene.route("read", () => answered(3));
  assert.equal(scene.asked, [3]);
  scene.silent = [3];
  await scene.route("read", () => unavailable(""));
  assert.equal(scene.asked, [2, 1, 3]);
});

test("a replica that knows no leader does not get the next request, whatever it has answered", async () => {
  const scene = new Scene();
  const asked: number[] = [];
  for (let count = 0; count < 5; count++) {
    await scene.route("read", () => answered(null));
    asked.push(...scene.asked);
  }
  assert.equal(asked, [1, 2, 3, 1, 2]);
});

test("no attempt follows when the client has left, or the shard is deleted", async () => {
  const [left, deleted] = [new Scene(), new Scene()];
  await left.route("read", () => {
    left.signal.aborted = true;
    return broken;
  });
  assert.equal(left.asked, [1]);
  await deleted.route("read", () => {
    deleted.shard = null;
    return rejected;
  });
  assert.equal(deleted.asked, [1, 2, 3]);
});

test("a limited number of requests waits for one shard", async () => {
  const scene = new Scene();
  const endOf = (): Attempt => (scene.nowMs === 0 ? rejected : answered());
  const all = Array.from({ length: heldRequestsMax + 2 }, () => scene.route("write", endOf));
  assert.equal(
    (await Promise.all(all)).filter((each) => each !== "done"),
    ["unserved", "unserved"],
  );
});

test.run();
