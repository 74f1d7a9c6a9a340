/** Several Raft groups and the relay on one connection. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import type { PeerMessage } from "../../../server/protocol/peer-message.ts";
import { nodeId } from "../../../server/raft/entry.ts";
import { hexId } from "../../server/peer-identities.ts";
import { appendMessage, entryAt, heartbeat } from "../../server/peer-messages.ts";
import { DeafPeer } from "../../server/raw-peer.ts";
import { closeStations, pair, station } from "../../server/station.ts";
import { untilHolds } from "../../server/until-holds.ts";

test.after.each(closeStations);

test("groups with equal indexes and terms each get their own entries, with their route", async () => {
  const [one, two] = await pair();
  const appendOf = (bytes: number): PeerMessage => appendMessage(3, [entryAt(3, bytes)]);
  const routeOf = (group: number) => ({ group, from: hexId(group), to: hexId(group + 2) });
  one.transport.send(two.id, appendOf(1));
  one.transport.sendToReplica(two.id, routeOf(1), appendOf(2));
  one.transport.sendToReplica(two.id, routeOf(2), appendOf(70_000));
  one.transport.flush();
  await untilHolds("all three", () => two.replicaMessages.length === 2);
  assert.equal(two.messages, [appendOf(1)]);
  assert.equal(two.replicaMessages, [
    [one.id, routeOf(1), appendOf(2)],
    [one.id, routeOf(2), appendOf(70_000)],
  ]);
});

test("a shard that fills its subqueue keeps no other group from a peer that does not read", async () => {
  const deaf = await DeafPeer.open(2);
  const one = await station(1);
  const { transport } = one;
  one.knows({ id: 2, port: deaf.port });
  await one.reaches(2);
  const send = (group: number, message: PeerMessage): boolean =>
    transport.sendToReplica(nodeId(2), { group, from: hexId(1), to: hexId(2) }, message);
  const large = appendMessage(3, [entryAt(3, 1 << 20)]);
  while (send(1, large)) transport.flush();
  const taken = [send(1, heartbeat(1)), send(2, large), transport.send(nodeId(2), large)];
  deaf.close();
  assert.equal(taken, [true, true, true]);
});

test("a small relay message overtakes the large parts that wait", async () => {
  const [one, two] = await pair();
  const exchange = { session: 1, id: 1, isFromCaller: true };
  const part = { kind: "part", ...exchange, offset: 0, data: new Uint8Array(64 << 10) } as const;
  for (const content of [part, part, part, { kind: "abort", ...exchange } as const]) {
    one.transport.send(two.id, { type: "relay", content });
  }
  one.transport.flush();
  await untilHolds("all messages", () => two.messages.length === 4);
  const kinds = two.messages.map((message) => message.type === "relay" && message.content.kind);
  assert.equal(kinds, ["part", "abort", "part", "part"]);
});

test("frames that wait for the end of the turn do not keep pings out", async () => {
  const pingMs = 20;
  const [one, two] = await pair({ limits: { pingMs, unansweredPingsMax: 20, idlePingsMax: 500 } });
  const queue = (): boolean => one.transport.send(two.id, heartbeat(0));
  // Each frame is written by a tick, and the next one is queued before the next tick.
  for (let count = 1; count <= 25; count++) {
    assert.ok(queue());
    await untilHolds("the message", () => two.messages.length === count);
  }
  assert.equal(one.disconnected, []);
});

test.run();
