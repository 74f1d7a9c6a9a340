/** Entries that only a later version understands: a node stops before them, and leads none of them. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { decodeCommand, encodeCommand } from "../../../../server/state/commands/command-codec.ts";
import { frameCommand } from "../../../../server/state/commands/command-header.ts";
import type { PlainCommand } from "../../../../server/state/commands/command.ts";
import type { PeerMessage } from "../../../../server/protocol/peer-message.ts";
import { decodePeerMessage, PeerEncoder } from "../../../../server/replica/peers/peer-codec.ts";
import { must } from "../../../../server/base/assert.ts";
import { index, term, type NodeId } from "../../../../server/raft/entry.ts";
import { NewerEntry } from "../../../../server/state/features/newer-entry.ts";
import { SimulatedNodes } from "../../nodes-scene.ts";

/** Command 99 of a later version. */
const newerCommand = Uint8Array.of(0x92, 99, 0xc0);

const transaction = encodeCommand({
  op: "transaction",
  conditions: [{ kind: "exists", key: "k", not: false }],
  then: [{ op: "delete", key: "k" }],
  otherwise: [],
});
const firstCondition = 5;
const firstOperation = 13;

function changed(data: Uint8Array, at: number, byte: number): Uint8Array {
  const copy = data.slice();
  copy[at] = byte;
  return copy;
}

const once = (command: Uint8Array): Uint8Array => {
  const key = { op: "delete", key: "k" } as const;
  const whole = encodeCommand({
    op: "once",
    requestKey: "r",
    fingerprint: new Uint8Array(32),
    command: key satisfies PlainCommand,
  });
  return Buffer.concat([whole.subarray(0, -encodeCommand(key).byteLength), command]);
};

test("a code of a later version is told apart from wrong fields", () => {
  const newer = {
    "a command": newerCommand,
    "a condition": changed(transaction, firstCondition, 99),
    "an operation": changed(transaction, firstOperation, 99),
    "a command that is done once": once(newerCommand),
    "an operation that is done once": once(changed(transaction, firstOperation, 99)),
  };
  for (const [what, data] of Object.entries(newer))
    assert.is(decodeCommand(data).op, "newer", what);
  const wrong = {
    "no array": Uint8Array.of(0xc0, 99),
    "code 0": Uint8Array.of(0x92, 0, 0xc0),
    "a delete with two fields": Uint8Array.of(0x93, 2, 0xc0, 0xc0),
    "operation 0": changed(transaction, firstOperation, 0),
    "a transaction without its end": transaction.subarray(0, firstOperation),
  };
  for (const [what, data] of Object.entries(wrong))
    assert.is(decodeCommand(data).op, "refused", what);
});

/** Ends of the nodes since the last look, in order of their ids. */
function endings(nodes: SimulatedNodes): unknown[] {
  return nodes.ids.map((id) => {
    const { died } = nodes.host(id);
    return died instanceof NewerEntry ? died.message : died;
  });
}

test("a committed entry of a later version ends the node before it is applied, and at every start", () => {
  const nodes = new SimulatedNodes({ count: 3 });
  const leader = nodes.awaitLeader();
  const before = nodes.put(leader, "k", "v");
  nodes.time.until(() => before.answer !== null, 1_000);
  const at = nodes.replica(leader).info.lastLogIndex + 1;
  nodes.replica(leader).write(newerCommand, () => {});
  const told = `entry ${at} needs a newer kv; this node's data is unharmed`;
  for (let start = 0; start < 2; start++) {
    nodes.time.until(() => nodes.running.length < 2, 10_000);
    const ended = nodes.ids.filter((id) => nodes.host(id).replica === null);
    for (const id of ended) {
      assert.is((nodes.host(id).died as Error).message, told);
      assert.is(nodes.host(id).machine.applied.appliedIndex, at - 1);
      assert.ok(nodes.host(id).machine.has("k"));
      nodes.host(id).died = null;
      nodes.start(id);
    }
  }
  assert.ok(endings(nodes).every((died) => died === null || died === told));
});

/** Two nodes, of which the first leads. */
function leaderAndFollower(): { nodes: SimulatedNodes; leader: NodeId; follower: NodeId } {
  const nodes = new SimulatedNodes({ count: 3 });
  const leader = nodes.awaitLeader();
  return {
    nodes,
    leader,
    follower: must(
      nodes.ids.find((id) => id !== leader),
      "another one",
    ),
  };
}

test("a leader refuses a forwarded command that it does not understand", () => {
  const { nodes, leader, follower } = leaderAndFollower();
  const refused: PeerMessage[] = [];
  nodes.onMessage = (_from, _to, message) => {
    if (message.type === "forwardRefused") refused.push(message);
    return 1;
  };
  const last = nodes.replica(leader).info.lastLogIndex;
  const place = { origin: follower, runId: 5, sequence: 9 };
  const commands = [frameCommand(place, newerCommand)];
  nodes.deliver(leader, follower, { type: "forward", commands });
  nodes.time.run(100);
  assert.equal(refused, [
    { type: "forwardRefused", reason: "notLeader", runId: 5, sequences: [9] },
  ]);
  assert.is(nodes.replica(leader).info.lastLogIndex, last);
});

test("an entry of a kind that only a later version knows ends the follower before it is written", () => {
  const { nodes, leader, follower } = leaderAndFollower();
  const current = term(nodes.replica(leader).leadership.term);
  const at = nodes.replica(follower).info.lastLogIndex;
  const place = { previousIndex: at, previousTerm: current, commitIndex: at, term: current };
  const entry = { index: index(at + 1), term: current, kind: "noop", timeMs: 0 } as const;
  const entries = [{ ...entry, data: new Uint8Array(0) }];
  const { head, tail } = new PeerEncoder().encode({ type: "append", ...place, entries });
  // The kind stands before the time and the empty data.
  const bytes = Buffer.concat([head, must(tail, "there are entries")]);
  bytes[bytes.byteLength - 4] = 9;
  const decoded = decodePeerMessage(bytes);
  assert.ok(decoded.ok, "the message is whole");
  if (decoded.ok) nodes.deliver(follower, leader, decoded.message);
  nodes.time.until(() => nodes.host(follower).died !== null, 1_000);
  assert.match((nodes.host(follower).died as Error).message, `entry ${at + 1} needs a newer kv`);
  nodes.start(follower);
  assert.is(nodes.replica(follower).info.lastLogIndex, at);
});

test.run();
