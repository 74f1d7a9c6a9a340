/** Two and more transports over loopback, and ends that do not play by the rules. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { FrameAssembler, frameHeader } from "../../../server/replica/peers/frame.ts";
import type { PeerIdentity } from "../../../server/protocol/peer-identity.ts";
import { decodePeerMessage, PeerEncoder } from "../../../server/replica/peers/peer-codec.ts";
import type { PeerMessage } from "../../../server/protocol/peer-message.ts";
import { must } from "../../../server/base/assert.ts";
import { nodeId } from "../../../server/raft/entry.ts";
import { meaningOf } from "../../../server/replica/members/rejection-reasons.ts";
import type { TransportOptions } from "../../../server/replica/peers/transport.ts";
import { systemClock, systemRandom } from "../../../node/process/system.ts";
import { freePorts } from "../../e2e/ports.ts";
import { skipped } from "../../harness/skipped.ts";
import { identityOf } from "../../server/peer-identities.ts";
import { appendMessage, entryAt, everyPeerMessage, heartbeat } from "../../server/peer-messages.ts";
import { DeafPeer, dialAs, RawSocket } from "../../server/raw-peer.ts";
import { TestTime } from "../../test-time.ts";
import { closeStations, pair, secretOf, station, Station } from "../../server/station.ts";
import { untilHolds } from "../../server/until-holds.ts";

const oneLoopback = "only Linux has further addresses on loopback";
const deaf: DeafPeer[] = [];

test.after.each(() => {
  for (const peer of deaf.splice(0)) peer.close();
  closeStations();
});

/** Node 1 connected to a node 2 that does not read. */
async function pairWithDeaf(limits: TransportOptions["limits"] = {}): Promise<[Station, DeafPeer]> {
  const peer = await DeafPeer.open(2);
  deaf.push(peer);
  const one = await station(1, { limits });
  one.knows({ id: 2, port: peer.port });
  await one.reaches(2);
  return [one, peer];
}

function frameOf(message: PeerMessage): Uint8Array {
  const { head, tail } = new PeerEncoder().encode(message);
  return Uint8Array.of(...frameHeader(head, tail), ...head, ...(tail ?? []));
}

const rounds = (messages: readonly PeerMessage[]): number[] =>
  messages.map((message) => (message.type === "heartbeat" ? message.readRound : -1));

const upTo = (count: number): number[] => Array.from({ length: count }, (_, i) => i);

test("every type of message arrives, in order, with its sender's id", async () => {
  const [one, two] = await pair();
  for (const message of everyPeerMessage) assert.ok(one.transport.send(two.id, message));
  one.transport.flush();
  await untilHolds("all messages", () => two.messages.length === everyPeerMessage.length);
  assert.equal(two.messages, everyPeerMessage);
  assert.equal([...two.senders], [one.id]);
  assert.equal(one.messages, []);
});

test("an exception in a handshake ends only its connection, in both directions", async () => {
  const [one, two] = [await station(1), await station(2)];
  const bug = new Error("a bug");
  const failing = {
    get: () => {
      throw bug;
    },
    configurable: true,
  };
  Object.defineProperty(one, "verdict", failing);
  one.knows(two);
  two.knows(one);
  await untilHolds("several handshakes have failed", () => one.bugs.length >= 4);
  Object.defineProperty(one, "verdict", { value: null });
  await Promise.all([one.reaches(2), two.reaches(1)]);
  assert.ok(one.bugs.splice(0).every((error) => error === bug));
});

test("each side learns the identity of the other", async () => {
  const [one, two] = await pair({ secrets: secretOf("shared") });
  assert.equal(one.connected, [identityOf(2)]);
  assert.equal(two.connected, [identityOf(1)]);
});

test("nothing leaves before the flush", async () => {
  const [one, two] = await pair();
  one.transport.send(two.id, heartbeat(0));
  assert.is(one.transport.counters(two.id)?.queuedFrames, 1);
  one.transport.flush();
  assert.is(one.transport.counters(two.id)?.queuedFrames, 0);
  await untilHolds("the message", () => two.messages.length === 1);
});

test("appends with the same entries reach several peers, each with its own commit index", async () => {
  const [one, two] = await pair();
  const three = await station(3);
  one.knows(two, three);
  await one.reaches(3);
  const message = appendMessage(3, [entryAt(3), entryAt(4, 2_000)]);
  one.transport.send(two.id, message);
  one.transport.send(three.id, { ...message, commitIndex: 0 } as PeerMessage);
  one.transport.flush();
  await untilHolds("both", () => two.messages.length === 1 && three.messages.length === 1);
  assert.equal(two.messages, [message]);
  assert.equal(three.messages, [{ ...message, commitIndex: 0 }]);
});

test("a peer learns the zone of a node", async () => {
  const [one, two] = [await station(1), await station(2)];
  two.identity = { ...two.identity, zone: "eu-1.a_b" };
  one.knows(two);
  await one.reaches(2);
  assert.is(one.transport.identityOf(two.id)?.zone, "eu-1.a_b");
});

test("many large messages arrive in order although the socket cannot take them at once", async () => {
  const [one, two] = await pair();
  const count = 24;
  for (let i = 0; i < count; i++) {
    assert.ok(one.transport.send(two.id, appendMessage(i + 1, [entryAt(i + 1, 1 << 20)])));
    assert.ok(one.transport.send(two.id, heartbeat(i)));
  }
  one.transport.flush();
  await untilHolds("all messages", () => two.messages.length === 2 * count, 30_000);
  assert.equal(rounds(two.messages.filter(({ type }) => type === "heartbeat")), upTo(count));
});

test("a message to nobody, or before a connection stands, is rejected", async () => {
  const one = await station(1);
  one.knows({ id: 2, port: one.port });
  assert.not(one.say(2, heartbeat(0)));
  assert.not(one.say(3, heartbeat(0)));
});

test("a taken port is said by name", async () => {
  const one = await station(1);
  const late = new Station(2, { listen: { host: "127.0.0.1", port: one.port } });
  try {
    await late.transport.start();
    assert.unreachable();
  } catch (error) {
    assert.is((error as NodeJS.ErrnoException).code, "EADDRINUSE");
  }
});

test("a peer that restarts is found again", async () => {
  const [one, two] = await pair();
  const { port } = two;
  two.transport.close();
  await untilHolds("the loss", () => one.disconnected.length === 1);
  assert.not(one.transport.isConnected(two.id));
  const again = await station(2, { listen: { host: "127.0.0.1", port } });
  await one.reaches(2);
  assert.ok(one.say(2, heartbeat(5)));
  await untilHolds("the message", () => again.messages.length === 1);
});

test("a peer that dials us is dialed back at once", async () => {
  const limits = { redialMinMs: 600_000, redialMaxMs: 600_000 };
  const one = await station(1, { limits });
  const two = new Station(2);
  await two.transport.listen();
  const { port } = two;
  two.transport.close();
  one.knows({ id: 2, port });
  const again = new Station(2, { listen: { host: "127.0.0.1", port } });
  // The first attempt has failed by the time that a second socket has been through a handshake.
  (await dialAs(3, 1, one.port)).socket.destroy();
  await again.transport.start();
  again.knows(one);
  await one.reaches(2);
});

test("another secret is rejected, and both know why", async () => {
  const one = await station(1, { secrets: secretOf("one") });
  const two = await station(2, { secrets: secretOf("two") });
  one.knows(two);
  await untilHolds("the rejection", () => one.rejected.length > 0);
  assert.is(one.rejected[0]?.rejection.reason, "wrongSecret");
  assert.is(one.rejected[0]?.identity, null);
  assert.match(two.warnings[0] ?? "", /wrongSecret/);
  assert.equal(two.connected, []);
});

test("the acceptor's verdict reaches the dialer with the acceptor's identity", async () => {
  const one = await station(1);
  const two = await station(2);
  two.verdict = { reason: "wrongCluster", detail: "not one of us" };
  one.knows(two);
  await untilHolds("the rejection", () => one.rejected.length > 0);
  const { peer, rejection, identity } = must(one.rejected[0], "there is a rejection");
  assert.is(peer, two.id);
  assert.equal(rejection, two.verdict);
  assert.equal(identity, { ...identityOf(2), incarnation: "0".repeat(32), members: [] });
  assert.not(one.transport.isConnected(two.id));
});

test("whose verdict it was is told: one's own of the peer says nothing about oneself", async () => {
  for (const isTheirs of [true, false]) {
    const one = await station(1);
    const two = await station(2);
    const judge = isTheirs ? two : one;
    judge.verdict = { reason: "retired", detail: "it was removed" };
    one.knows(two);
    await untilHolds("the rejection", () => one.rejected.length > 0);
    const rejected = must(one.rejected[0], "there is a rejection");
    assert.is(rejected.isTheirs, isTheirs);
    assert.is(meaningOf(rejected, true), isTheirs ? "retired" : "warnOnly");
  }
});

test("a rejected peer that is welcome later gets in by itself", async () => {
  const one = await station(1);
  const two = await station(2);
  two.verdict = { reason: "malformed", detail: "still starting" };
  one.knows(two);
  await untilHolds("rejections", () => one.rejected.length > 1);
  two.verdict = null;
  await one.reaches(2);
});

test("after redial the other side knows the new identity", async () => {
  // An attempt that fails would have to wait longer than the test does.
  const [one, two] = await pair({ limits: { redialMinMs: 600_000, redialMaxMs: 600_000 } });
  const seen: PeerIdentity[] = two.connected;
  one.identity = { ...identityOf(1), clusterId: "d".repeat(32) };
  two.transport.redial();
  await untilHolds("a second meeting", () => seen.length === 2);
  assert.is(seen[1]?.clusterId, "d".repeat(32));
  assert.equal(two.disconnected, [one.id]);
  await two.reaches(1);
});

test("redial and close may be called from within an event", async () => {
  const two = await station(2);
  const events: string[] = [];
  let nonces = 0;
  const bytes = (count: number): Uint8Array => {
    nonces++;
    return systemRandom.bytes(count);
  };
  const one: Station = new Station(1, {
    random: { ...systemRandom, bytes },
    events: {
      admit: () => null,
      connected: () => {
        events.push("connected");
        if (events.length < 4) one.transport.redial();
      },
      disconnected: () => {
        events.push("disconnected");
        if (events.length >= 6) one.transport.close();
      },
      rejected: () => {},
      message: () => {},
      warn: () => {},
    },
  });
  await one.transport.start();
  one.knows(two);
  await untilHolds("the third connection", () => events.length === 5);
  one.transport.redial();
  assert.is(events.join(" "), new Array(3).fill("connected disconnected").join(" "));
  assert.is(nonces, 3, "one for each attempt to connect");
});

test("a peer that moved is dialed at its new address, one that left not at all", async () => {
  const [one, two] = await pair();
  const moved = await station(2);
  one.knows(moved);
  await one.reaches(2);
  one.say(2, heartbeat(1));
  await untilHolds("the message", () => moved.messages.length === 1);
  assert.equal(two.messages, []);
  one.knows();
  assert.not(one.transport.isConnected(two.id));
  assert.equal(one.disconnected, [two.id, two.id]);
});

test("a peer that never reads costs a bounded outbox, and the rest is dropped", async () => {
  const limits = { outboxBytesMax: 4 << 20, outboxFramesMax: 100, pingMs: 600_000 };
  const [one] = await pairWithDeaf(limits);
  let rejected = 0;
  for (let i = 0; i < 300; i++)
    if (!one.say(2, appendMessage(i + 1, [entryAt(i + 1, 200_000)]))) rejected++;
  const full = must(one.transport.counters(nodeId(2)), "node 2 is a peer");
  assert.ok(rejected > 100, `${rejected} rejected`);
  assert.is(full.dropped, rejected);
  assert.ok(full.queuedBytes <= limits.outboxBytesMax && full.queuedBytes > 3 << 20);
  for (let i = 0; i < 200; i++) one.say(2, heartbeat(i));
  assert.is(one.transport.counters(nodeId(2))?.queuedFrames, limits.outboxFramesMax);
});

test("a peer that reads again gets what was kept, in order and without a hole", async () => {
  const [one, peer] = await pairWithDeaf({ pingMs: 600_000 });
  const count = 120;
  for (let i = 0; i < count; i++)
    assert.ok(one.say(2, appendMessage(i + 1, [entryAt(i + 1, 200_000)])));
  assert.ok(must(one.transport.counters(nodeId(2)), "a peer").queuedFrames > 0);
  const heard: number[] = [];
  const frames = new FrameAssembler();
  peer.hear((chunk) => {
    const problem = frames.push(chunk, (payload) => {
      const decoded = decodePeerMessage(payload);
      if (!decoded.ok || decoded.message.type !== "append") return false;
      return heard.push(decoded.message.previousIndex) > 0;
    });
    assert.is(problem, null);
  });
  await untilHolds("all of it", () => heard.length === count, 30_000);
  assert.equal(heard, upTo(count));
  assert.is(one.transport.counters(nodeId(2))?.queuedBytes, 0);
});

test("a peer that answers no ping is given up", async () => {
  const [one] = await pairWithDeaf({ pingMs: 20, unansweredPingsMax: 3 });
  await untilHolds("the loss", () => one.disconnected.length > 0);
});

test("an idle pair that answers its pings stays connected", async () => {
  const limits = { pingMs: 10, unansweredPingsMax: 20, idlePingsMax: 20 };
  const ticks: number[] = [];
  const counting = {
    ...systemClock,
    every: (ms: number, run: () => void) =>
      systemClock.every(ms, () => {
        ticks.push(ms);
        run();
      }),
  };
  const [one, two] = await pair({ limits, clock: counting });
  await untilHolds("twice as many pings as may stay unanswered", () => ticks.length > 80);
  assert.equal([...one.disconnected, ...two.disconnected], []);
});

test("an inbound connection without a sign of life is closed", async () => {
  const one = await station(1, { limits: { pingMs: 20, idlePingsMax: 3 } });
  const silent = await dialAs(2, 1, one.port);
  await silent.closed();
});

test("a newer connection of the same node closes an older one that is silent", async () => {
  const one = await station(1, { limits: { pingMs: 20 } });
  const older = await dialAs(2, 1, one.port);
  const newer = await dialAs(2, 1, one.port);
  await older.closed();
  newer.socket.write(frameOf(heartbeat(9)));
  await untilHolds("the message", () => one.messages.length === 1);
  assert.not(newer.isClosed);
  newer.socket.destroy();
});

test("a copy of a peer is rejected by name while the peer answers, and both sides hear why", async () => {
  const limits = { pingMs: 20, idlePingsMax: 500, replacedPingsMin: 100 };
  const [one, two] = await pair({ limits });
  const copy = await station(2, { limits });
  copy.knows(one);
  await untilHolds("the rejection", () => copy.rejected.length > 0);
  const { rejection, isTheirs } = must(copy.rejected[0], "there is a rejection");
  assert.ok(isTheirs);
  assert.match(rejection.detail, /node 2 is connected already.*copy of its data directory/);
  assert.match(one.warnings.join("\n"), /node 2 is connected already/);
  two.say(1, heartbeat(7));
  await untilHolds("the peer's message", () => one.messages.length === 1);
  assert.equal([...one.disconnected, ...two.disconnected], []);
  two.transport.close();
  await copy.reaches(1);
  copy.say(1, heartbeat(8));
  await untilHolds("the copy's message", () => rounds(one.messages).includes(8));
});

test("what a peer sends over its new connection is not lost while the old one is being closed", async () => {
  const one = await station(1, { limits: { pingMs: 600_000 } });
  const older = await dialAs(2, 1, one.port);
  const newer = await dialAs(2, 1, one.port);
  newer.socket.write(frameOf(heartbeat(9)));
  older.socket.destroy();
  await untilHolds("the message", () => one.messages.length === 1);
  newer.socket.destroy();
});

/** A name server with one name, and how often it was asked. */
class Names {
  hosts: readonly string[] = [];
  asked = 0;
  readonly lookUp = (): Promise<readonly string[]> => {
    this.asked++;
    return Promise.resolve(this.hosts);
  };
}

/** Knows node 2 by its name. */
const knowsByName = (one: Station, port: number): void =>
  one.transport.setPeers(new Map([[nodeId(2), [{ host: "two.test", port }]]]));

test("a peer that comes back under its name with another address is found there", async () => {
  if (process.platform !== "linux") return skipped(oneLoopback);
  const names = new Names();
  const one = await station(1, { lookUp: names.lookUp });
  const two = await station(2);
  const { port } = two;
  names.hosts = ["127.0.0.1"];
  knowsByName(one, port);
  await one.reaches(2);
  two.transport.close();
  names.hosts = ["127.0.0.2"];
  await untilHolds("the loss", () => one.disconnected.length === 1);
  await station(2, { listen: { host: "127.0.0.2", port } });
  await one.reaches(2);
});

test("every address of a name is tried, and the last ones are kept when nobody knows the name", async () => {
  if (process.platform !== "linux") return skipped(oneLoopback);
  const names = new Names();
  const limits = { redialMinMs: 1, redialMaxMs: 1 };
  const one = await station(1, { lookUp: names.lookUp, limits });
  const two = await station(2);
  const { port } = two;
  names.hosts = ["127.0.0.3", "127.0.0.4", "127.0.0.1"];
  knowsByName(one, port);
  await one.reaches(2);
  assert.is(names.asked, 1);
  names.hosts = [];
  two.transport.close();
  await untilHolds("the loss", () => one.disconnected.length === 1);
  await station(2, { listen: { host: "127.0.0.1", port } });
  await one.reaches(2);
});

test("the transport names the reason of a failed connection, until the peer is connected", async () => {
  const names = new Names();
  const one = await station(1, {
    lookUp: names.lookUp,
    limits: { redialMinMs: 1, redialMaxMs: 1 },
  });
  const [port = 0] = await freePorts(1);
  const says = (text: string) =>
    untilHolds(text, () =>
      one.transport.failures
        .join()
        .startsWith(`cannot connect to node 2 at two.test:${port}${text}`),
    );
  knowsByName(one, port);
  await says(": the name cannot be resolved");
  names.hosts = ["127.0.0.1"];
  await says(" (127.0.0.1): connection refused");
  await station(2, { listen: { host: "127.0.0.1", port } });
  await one.reaches(2);
  assert.equal(one.transport.failures, []);
});

test("a name server that does not respond is named as the reason", async () => {
  const one = await station(1, { lookUp: () => new Promise(() => {}), limits: { handshakeMs: 1 } });
  knowsByName(one, 1);
  await untilHolds("the reason", () => one.transport.failures.join().includes("the name server"));
});

test("a node logs why it cannot dial a peer that has connected to it", async () => {
  const one = await station(1, { lookUp: new Names().lookUp, limits: { pingMs: 20 } });
  const two = await station(2, { limits: { pingMs: 20 } });
  knowsByName(one, 1);
  two.knows(one);
  const line = "node 2 reaches this node, but cannot be reached at two.test:1: the name cannot";
  await untilHolds("the warning", () => one.warnings.join().includes(line));
});

test("a transport that listens on a name knows its IP address", async () => {
  const { transport } = await station(1, { listen: { host: "localhost", port: 0 } });
  assert.match(transport.host, /^(?:127\.0\.0\.1|::1)$/);
});

test("a peer that does not answer at its first address is found at its second", async () => {
  const one = await station(1);
  const two = await station(2);
  const [dead, alive] = [
    { host: "127.0.0.3", port: two.port },
    { host: "127.0.0.1", port: two.port },
  ];
  one.transport.setPeers(new Map([[two.id, [dead, alive]]]));
  await one.reaches(2);
  one.transport.setPeers(new Map([[two.id, [alive]]]));
  assert.ok(one.transport.isConnected(two.id));
  assert.equal(one.disconnected, []);
  one.transport.setPeers(new Map([[two.id, [dead]]]));
  assert.equal(one.disconnected, [two.id]);
});

test("garbage, HTTP and a message without a handshake are closed at once", async () => {
  const one = await station(1, { clock: new TestTime().clock() });
  const inputs = [
    new TextEncoder().encode("GET /v1/status HTTP/1.1\r\nHost: localhost\r\n\r\n"),
    new Uint8Array(100_000).fill(0x91),
    frameOf(heartbeat(1)),
  ];
  for (const input of inputs) {
    const raw = await RawSocket.open(one.port);
    raw.socket.write(input);
    await raw.closed();
    assert.is(raw.received, 0);
  }
  assert.equal(one.messages, []);
});

test("one byte at a time does not hold a connection past the deadline", async () => {
  const one = await station(1, { limits: { handshakeMs: 150 } });
  const slow = await RawSocket.open(one.port);
  const hello = Uint8Array.of(0x6b, 0x76, 0x50, 0x52, 0, 1, ...new Uint8Array(16));
  let sent = 0;
  const dripping = setInterval(() => slow.socket.write(hello.subarray(sent, ++sent)), 30);
  try {
    await slow.closed();
  } finally {
    clearInterval(dripping);
  }
});

test("a node of another version is told ours, and closed", async () => {
  const one = await station(1, { clock: new TestTime().clock() });
  const raw = await RawSocket.open(one.port);
  raw.socket.write(Uint8Array.of(0x6b, 0x76, 0x50, 0x52, 0, 9));
  await raw.closed();
  assert.is(raw.received, 22);
  assert.match(one.warnings[0] ?? "", /version 9/);
});

test("hundreds of idle sockets do not keep a peer out", async () => {
  const one = await station(1, { limits: { handshakeMs: 600_000, strangersMax: 16 } });
  const idle: RawSocket[] = [];
  for (let i = 0; i < 200; i++) idle.push(await RawSocket.open(one.port));
  await untilHolds(
    "all but sixteen are closed",
    () => idle.filter((s) => s.isClosed).length === 184,
  );
  const two = await station(2);
  two.knows(one);
  await two.reaches(1);
  for (const { socket } of idle) socket.destroy();
});

test("a machine that opens many sockets closes its own, and not those of others", async () => {
  if (process.platform !== "linux") return skipped(oneLoopback);
  const one = await station(1, { limits: { handshakeMs: 600_000, strangersMax: 16 } });
  const member = await RawSocket.open(one.port);
  const idle: RawSocket[] = [];
  for (let i = 0; i < 40; i++) idle.push(await RawSocket.open(one.port, "127.0.0.2"));
  await untilHolds("fifteen of them are left", () => idle.filter((s) => s.isClosed).length === 25);
  assert.is(member.isClosed, false);
  for (const { socket } of [member, ...idle]) socket.destroy();
});

test("a frame that claims four gigabytes closes the connection", async () => {
  const one = await station(1);
  const raw = await dialAs(2, 1, one.port);
  const header = frameOf(heartbeat(1)).slice(0, 12);
  header.fill(0xff, 0, 4);
  raw.socket.write(header);
  await raw.closed();
  assert.match(one.warnings[0] ?? "", /node 2 .* 4294967295 bytes/);
});

test("a bomb inside a good frame closes the connection, and what came before it counts", async () => {
  const one = await station(1);
  const raw = await dialAs(2, 1, one.port);
  const bomb = new Uint8Array(4_500).fill(0x91);
  const good = frameOf(heartbeat(1));
  raw.socket.write(Uint8Array.of(...good, ...frameHeader(bomb, null), ...bomb, ...good));
  await raw.closed();
  assert.equal(rounds(one.messages), [1]);
  assert.match(one.warnings[0] ?? "", /nested deeper/);
});

test("warnings are bounded in number, and the rest is counted", async () => {
  const time = new TestTime();
  const one = await station(1, { limits: { warningsMax: 3, pingMs: 300 }, clock: time.clock() });
  for (let version = 10; version < 50; version++) {
    const raw = await RawSocket.open(one.port);
    raw.socket.write(Uint8Array.of(0x6b, 0x76, 0x50, 0x52, 0, version));
    await raw.closed();
  }
  time.run(300);
  assert.match(one.warnings.join(), "37 more warnings");
  assert.is(one.warnings.filter((text) => /wrongVersion/.test(text)).length, 3);
});

test("a node with another secret that dials again and again is warned of once", async () => {
  const one = await station(1, { secrets: secretOf("one") });
  const limits = { redialMinMs: 1, redialMaxMs: 1 };
  const two = await station(2, { secrets: secretOf("two"), limits });
  two.knows(one);
  await untilHolds("many rejections", () => two.rejected.length >= 20);
  assert.is(one.warnings.length, 1);
  assert.match(one.warnings[0] ?? "", /127\.0\.0\.1: .*secret/);
});

test("after close the port is free and nothing happens any more", async () => {
  const [one, two] = await pair();
  const { port } = one;
  one.transport.close();
  const before = one.connected.length;
  const heir = await station(1, { listen: { host: "127.0.0.1", port } });
  await two.reaches(1);
  await untilHolds("the heir is connected", () => two.connected.length === 2);
  two.say(1, heartbeat(1));
  await untilHolds("the message", () => heir.messages.length === 1);
  assert.equal([one.connected.length, one.messages.length], [before, 0]);
});

test.run();
