/** Replicas with real histories exchange them over a network that the test steps. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { must } from "../../../../server/base/assert.ts";
import { defaultLimits } from "../../../../server/limits.ts";
import type { Clock, Network } from "../../../../server/ports.ts";
import { configuration } from "../../../../server/raft/configuration.ts";
import { index, nodeId } from "../../../../server/raft/entry.ts";
import { HistoryExchange } from "../../../../server/replica/history/history-exchange.ts";
import { decodeEnclosed } from "../../../../server/replica/loop/enclosed-message.ts";
import { memberOfShard } from "../../../../server/replica/shards/steering.ts";
import { HistoryScene } from "../../../storage/history-scene.ts";

const limits = { ...defaultLimits, snapshotTickBytes: 100 };
const [one, two, three] = [nodeId(1), nodeId(2), nodeId(3)];
const ids = [one, two, three];

/** Node 3 has got a snapshot, and nodes 1 and 2 have the whole history. */
class Group {
  nowMs = 0;
  readonly down = new Set<number>();
  /** These nodes are connected, and ignore the messages, as an earlier version does. */
  readonly older = new Set<number>();
  /** The parts that these nodes send are damaged. */
  readonly damaged = new Set<number>();
  readonly scenes = ids.map((id) => new HistoryScene({}, id, undefined, { hasCopies: true }));
  readonly #exchanges = ids.map((id) => this.#exchangeOf(id));
  #sent: (() => void)[] = [];

  constructor() {
    for (const scene of this.scenes) for (let at = 0; at < 20; at++) scene.put("k", `${at}`);
    this.scenes[2]?.watches.replaced(index(20));
  }

  at(id: number): HistoryExchange {
    return must(this.#exchanges[id - 1], "the node exists");
  }

  get floor(): number | undefined {
    return this.scenes[2]?.history.floor;
  }

  run(ms: number): void {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs; this.nowMs += limits.tickMs) {
      for (const id of ids) if (!this.down.has(id) && !this.older.has(id)) this.at(id).tick();
      while (this.#sent.length > 0) this.#sent.shift()?.();
    }
  }

  #exchangeOf(self: (typeof ids)[number]): HistoryExchange {
    const { history } = must(this.scenes[self - 1], "the node exists");
    const isConnected = (id: number): boolean => !this.down.has(id) && !this.down.has(self);
    const network: Network = {
      isConnected,
      flush() {},
      identityOf: () => null,
      send: (to, message) => {
        if (message.type !== "ask" || !isConnected(to)) return false;
        const body = Uint8Array.from(message.body);
        const isPart = new TextDecoder().decode(body).includes('"part"');
        if (isPart && this.damaged.has(self)) body.fill(7, -5);
        const read = decodeEnclosed({ ...message, body });
        if (read?.type === "history" && !this.older.has(to))
          this.#sent.push(() => this.at(to).receive(self, read.content));
        return true;
      },
    };
    const members = ids.map((node) => memberOfShard({ node, incarnation: `${node}` }, "voter"));
    const clock = { monotonicMs: () => this.nowMs } as Clock;
    return new HistoryExchange({
      ...{ self, limits, network, clock, firstId: 0, isDoubted: () => false },
      raft: { configuration: configuration(members) },
      copies: must(history.copies ?? undefined, "it has copies"),
      floor: () => history.floor,
    });
  }
}

test("the members know of a copy until it has ended", () => {
  const group = new Group();
  group.run(100);
  assert.equal([group.at(one).isCopying(three), group.at(one).dependentOn(one)], [true, null]);
  group.run(1_000);
  assert.equal([group.floor, group.at(one).isCopying(three)], [0, false]);
});

test("a copy continues from another member if its source fails, which is then needed", () => {
  const group = new Group();
  group.run(100);
  group.down.add(one);
  group.run(100);
  assert.is(group.at(two).dependentOn(two), three);
  group.run(1_000);
  assert.equal([group.floor, group.at(two).dependentOn(two)], [0, null]);
});

test("a member that was down gives its history when it returns", () => {
  const group = new Group();
  group.scenes[0]?.watches.compact(index(20));
  group.down.add(two);
  group.run(60_000);
  assert.equal([group.floor, group.at(one).isCopying(three)], [20, false]);
  group.down.clear();
  group.run(1_000);
  assert.is(group.floor, 0);
});

test("a copy that cannot be made ends, so that no move waits for it", () => {
  const group = new Group();
  group.damaged.add(one);
  group.older.add(two);
  group.run(100);
  assert.ok(group.at(one).isCopying(three));
  group.run(10_000);
  assert.equal([group.floor, group.at(one).isCopying(three)], [20, false]);
});

test("a member that restarts during its copy still counts as copying", () => {
  const group = new Group();
  group.run(100);
  group.down.add(three);
  group.run(60_000);
  assert.ok(group.at(one).isCopying(three));
});

test.run();
