/** Elections among nodes that are blocked while they save a vote. A blocked node misses ticks, and may lose its connections. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { SeededRandom } from "../../lab/world/random.ts";
import { defaultLimits, raftLimits } from "../../server/limits.ts";
import { index, nodeId, term, type NodeId } from "../../server/raft/entry.ts";
import type { Envelope, Message } from "../../server/raft/message.ts";
import { Raft } from "../../server/raft/raft.ts";
import { SimulatedNodes } from "../server/nodes-scene.ts";
import { MemoryLog } from "./memory-log.ts";

const { tickMs } = defaultLimits;
const [disconnectMs, reconnectMs] = [5_000, 200];
const configurationOf = (count: number) =>
  new SimulatedNodes({ count }).replica(nodeId(1)).configurations.committed;

interface Scene {
  /** The duration of a sync on each node. Null: the node is down. */
  readonly syncsMs: readonly (number | null)[];
  readonly isLost?: (to: NodeId, message: Message, nowMs: number) => boolean;
}

class SlowNode {
  readonly raft: Raft;
  readonly inbox: [NodeId, Message][] = [];
  connectedFromMs = 0;
  readonly #log = new MemoryLog();
  readonly #saveMs: number;
  #blockedUntilMs = 0;
  #outbox: Envelope[] = [];

  constructor(syncMs: number, given: Pick<Raft["options"], "self" | "configuration" | "random">) {
    this.#saveMs = 2 * syncMs;
    this.raft = new Raft({
      ...raftLimits(defaultLimits),
      ...given,
      hardState: { term: term(0), vote: null },
      reader: this.#log,
      appliedIndex: index(0),
      startId: 1,
      saveTicks: () => this.#saveMs / tickMs,
    });
  }

  /** Returns the messages that leave in this tick. */
  tick(nowMs: number): Envelope[] {
    if (nowMs < this.#blockedUntilMs) return [];
    if (this.#outbox.length > 0) return this.#outbox.splice(0);
    for (const [from, message] of this.inbox.splice(0)) this.raft.step(from, message);
    this.raft.tick();
    const ready = this.raft.ready();
    if (ready === null) return [];
    this.#log.append(ready.entries);
    const last = ready.entries.at(-1);
    if (last) this.raft.persisted(last.index, last.term);
    this.#outbox = [...ready.messages, ...ready.messagesAfterSync];
    if (ready.hardState === null || this.#saveMs === 0) return this.#outbox.splice(0);
    this.#blockedUntilMs = nowMs + this.#saveMs;
    if (this.#saveMs > disconnectMs) this.connectedFromMs = this.#blockedUntilMs + reconnectMs;
    return [];
  }
}

/** Fails unless a leader commits an entry within `msMax`, with each seed. */
function assertElects({ syncsMs, isLost }: Scene, msMax: number): void {
  const configuration = configurationOf(syncsMs.length);
  for (let seed = 1; seed <= 30; seed++) {
    const draws = new SeededRandom(seed);
    const random = () => draws.below(1_000) / 1_000;
    const nodes = syncsMs.flatMap((ms, i) =>
      ms === null ? [] : new SlowNode(ms, { self: nodeId(i + 1), configuration, random }),
    );
    for (let nowMs = 0; nodes.every(({ raft }) => raft.log.commitIndex === 0); nowMs += tickMs) {
      if (nowMs > msMax) assert.unreachable(`seed ${seed} has no leader after ${msMax} ms`);
      for (const node of nodes) {
        for (const { to, message } of node.tick(nowMs)) {
          const peer = nodes.find(({ raft }) => raft.self === to);
          if (!peer || nowMs < Math.max(node.connectedFromMs, peer.connectedFromMs)) continue;
          if (!isLost?.(to, message, nowMs)) peer.inbox.push([node.raft.self, message]);
        }
      }
    }
  }
}

for (const ms of [1_300, 5_000, 20_000]) {
  for (const syncsMs of [
    [ms, ms, null],
    [ms, ms, ms],
    [ms, ms, ms, ms, null],
    [ms, ms, ms, null, null],
    [ms, ms / 2, ms / 4],
  ]) {
    test(`an election ends with syncs of ${JSON.stringify(syncsMs)} ms`, () => {
      // Four nodes can split their votes several times in a row. A term takes about eight syncs.
      const maySplit = syncsMs.filter((each) => each !== null).length === 4;
      assertElects({ syncsMs }, (maySplit ? 60 : 20) * ms + 10_000);
    });
  }

  test(`a fast candidate wins after one save of its only voter, whose syncs take ${ms} ms`, () => {
    const isLost = (to: NodeId, { type }: Message) => to === 1 && type === "preVote";
    assertElects({ syncsMs: [0, ms, null], isLost }, 2 * ms + 3_000);
  });

  test(`two fast nodes do not wait for a node whose syncs take ${ms} ms`, () => {
    assertElects({ syncsMs: [ms, 0, 0] }, 2_000);
  });
}

test("a minute of lost votes does not slow the next election down", () => {
  const isLost: Scene["isLost"] = (_, { type }, nowMs) => nowMs < 60_000 && type === "voteResponse";
  assertElects({ syncsMs: [0, 0, null], isLost }, 62_200);
});

test("a candidate that receives nothing more does not keep its voters from campaigning", () => {
  const isLost: Scene["isLost"] = (to, { type }, nowMs) =>
    to === 1 && (nowMs > 500 || type !== "preVoteResponse");
  assertElects({ syncsMs: [0, 0, 0], isLost }, 2_200);
});

test.run();
