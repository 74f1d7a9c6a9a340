/** The messages in `ask` and `answer` keep their bytes, and count only if their sender is permitted. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { encodeJson } from "../../../../server/protocol/peer-json.ts";
import type { Answer, Ask, PeerMessage } from "../../../../server/protocol/peer-message.ts";
import { nodeId, type NodeId } from "../../../../server/raft/entry.ts";
import { sendHistoryMessage } from "../../../../server/replica/history/history-messages.ts";
import { decodeEnclosed } from "../../../../server/replica/loop/enclosed-message.ts";
import { answer, ask, ofHistory, pulse, recorded, samples } from "../../enclosed-messages.ts";
import { SimulatedNodes } from "../../nodes-scene.ts";

const textOf = ({ body }: Ask | Answer): string => new TextDecoder().decode(body);

/** An envelope without its numbers, which depend on the simulation. */
const formOf = (envelope: Ask | Answer): string =>
  `${envelope.type} ${Math.sign(envelope.requestId)} ${textOf(envelope).replaceAll(/[\d.]+/g, "#")}`;

/** All envelopes of a group that changes, traces, compares, and runs out of space. */
function sentEnvelopes(): (Ask | Answer)[] {
  const nodes = new SimulatedNodes({ count: 3, limits: { diskFreeBytesMin: 0 } });
  const sent: (Ask | Answer)[] = [];
  nodes.onMessage = (_from, _to, message) => {
    if (message.type === "ask" || message.type === "answer") sent.push(message);
    return 1;
  };
  const leader = nodes.awaitLeader();
  const follower = nodeId((leader % 3) + 1);
  const replica = nodes.replica(follower);
  nodes.put(leader, "a", "1");
  nodes.time.run(2_000);
  const at = replica.appliedIndex;
  replica.trace(at, () => {});
  replica.barrier(at, () => {});
  replica.changeCluster({ kind: "transfer", to: leader }, () => {});
  const change = { kind: "remove", id: follower } as const;
  replica.changeCluster({ kind: "change", change, revision: 99 }, () => {});
  const body = encodeJson({ kind: "marks", index: at, marks: { history: 1, state: 1 } });
  nodes.deliver(leader, follower, { type: "ask", requestId: 0, body });
  nodes.time.run(2_000);
  nodes.host(follower).disk.capacityBytes = 0;
  nodes.put(leader, "b", "2".repeat(100_000));
  nodes.time.run(5_000);
  return sent;
}

test("replicas send the recorded bytes", () => {
  const sent = new Set(sentEnvelopes().map(formOf));
  assert.ok(sent.has(formOf(pulse)), "pulse");
  for (const [, envelope] of recorded) assert.ok(sent.has(formOf(envelope)), formOf(envelope));
});

test("each message is decoded as its type", () => {
  for (const [type, envelope] of samples) assert.is(decodeEnclosed(envelope)?.type, type);
});

test("a message about the history is sent as it was read", () => {
  const sent: string[] = [];
  const send = (_: NodeId, message: PeerMessage): boolean =>
    message.type === "ask" && message.requestId === 0 && sent.push(textOf(message)) > 0;
  for (const [, envelope] of ofHistory) {
    const read = decodeEnclosed(envelope);
    assert.ok(read?.type === "history");
    const { message, data } = read.content;
    sendHistoryMessage({ send, flush() {} }, nodeId(1), { ...message, data });
    assert.is(sent.pop(), textOf(envelope));
  }
});

test("checksums need not say whether their sender is doubted", () => {
  const read = decodeEnclosed(ask(0, '{"kind":"marks","index":2,"marks":{"history":3,"state":4}}'));
  const marks = { entryChain: 3, state: 4 };
  assert.equal(read?.content, { kind: "marks", index: 2, marks, isDoubted: false });
});

test("an unknown or invalid body is dropped", () => {
  for (const text of ["", "[]", '{"kind":"later"}', '{"kind":"trace"}', "history {}\n"]) {
    assert.is(decodeEnclosed(ask(7, text)), null, text);
    assert.is(decodeEnclosed(answer(7, text)), null, text);
  }
});

test("a verdict counts only from the data directory that leads", () => {
  const nodes = new SimulatedNodes({ count: 3 });
  const leader = nodes.awaitLeader();
  const [to, other] = [nodeId((leader % 3) + 1), nodeId(((leader + 1) % 3) + 1)];
  nodes.time.run(500);
  const verdict = ask(0, `{"kind":"verdict","index":1,"marks":null,"differing":[${other}]}`);
  nodes.deliver(to, other, verdict);
  nodes.replica(to).receive(leader, verdict, "wiped");
  nodes.time.run(10);
  assert.equal(nodes.warnings, []);
  nodes.deliver(to, leader, verdict);
  nodes.time.run(10);
  assert.is(nodes.warnings.length, 1);
});

test.run();
