/** Who gets past the handshake, who does not, and what each side learns. */

import { createHash, createHmac } from "node:crypto";
import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  AcceptorHandshake,
  DialerHandshake,
  type AcceptorOptions,
  type DialerOptions,
  type HandshakeStep,
} from "../../../server/replica/peers/handshake.ts";
import { encodeHello, nonceBytes } from "../../../server/replica/peers/handshake-bytes.ts";
import type { PeerRejection } from "../../../server/replica/members/rejection-reasons.ts";
import { judgePeer } from "../../../server/replica/members/formation.ts";
import { must } from "../../../server/base/assert.ts";
import { knownFeatures } from "../../../server/state/features/known-features.ts";
import { membersMax } from "../../../server/raft/configuration.ts";
import { nodeId } from "../../../server/raft/entry.ts";
import { Random } from "../../raft/random.ts";
import { identityOf } from "../../server/peer-identities.ts";

const secret = new TextEncoder().encode("a secret between three nodes");
const random = new Random(42);
const freshNonce = (): Uint8Array =>
  Uint8Array.from({ length: nonceBytes }, () => random.below(256));

/** Stands for the certificate of node 2. */
const certificate = new TextEncoder().encode("a certificate");

function side(id: number): AcceptorOptions {
  const identity = identityOf(id);
  return {
    self: nodeId(id),
    secrets: [secret],
    certificate,
    nonce: freshNonce(),
    identity: () => identity,
    judge: (peer) => judgePeer(identity, peer),
  };
}

/** Node 1 dials node 2. */
const dialer = (changes: Partial<DialerOptions> = {}): DialerHandshake =>
  new DialerHandshake({ ...side(1), to: nodeId(2), ...changes });

const acceptor = (changes: Partial<AcceptorOptions> = {}): AcceptorHandshake =>
  new AcceptorHandshake({ ...side(2), ...changes });

interface Meeting {
  dialed: HandshakeStep;
  accepted: HandshakeStep;
  /** All that the dialer sent, piece by piece. */
  sent: Uint8Array[];
}

/** Carries bytes between the two until neither has more to say. `shown` is the certificate that the dialer sees. */
function meet(
  d: DialerHandshake,
  a: AcceptorHandshake,
  { chunkBytes = Infinity, shown = certificate } = {},
): Meeting {
  let dialed: HandshakeStep = { state: "waiting", send: d.hello };
  let accepted: HandshakeStep = { state: "waiting", send: null };
  const sent: Uint8Array[] = [];
  for (;;) {
    const toAcceptor = dialed.send;
    if (toAcceptor === null) break;
    sent.push(toAcceptor);
    accepted = feed(a, toAcceptor, chunkBytes);
    if (accepted.send === null) break;
    dialed = feed(d, accepted.send, chunkBytes);
    if (dialed.state === "encrypting") dialed = d.secured(shown);
  }
  return { dialed, accepted, sent };
}

function feed(
  to: DialerHandshake | AcceptorHandshake,
  bytes: Uint8Array,
  chunkBytes: number,
): HandshakeStep {
  let step: HandshakeStep = { state: "waiting", send: null };
  for (let offset = 0; offset < bytes.length; offset += chunkBytes) {
    step = to.receive(bytes.subarray(offset, offset + chunkBytes));
    if (step.state !== "waiting") break;
  }
  return step;
}

function assertRejected(step: HandshakeStep, reason: PeerRejection["reason"]): void {
  assert.is(step.state, "rejected");
  if (step.state === "rejected") assert.is(step.rejection.reason, reason, step.rejection.detail);
}

/** Passes the hello of an acceptor to the dialer, and starts TLS if the version has it. */
function greet(d: DialerHandshake, hello: Uint8Array): HandshakeStep {
  const step = d.receive(hello);
  return step.state === "encrypting" ? d.secured(certificate) : step;
}

/** A hello of node 1 and its identity as JSON under a MAC that is right. */
function sealedBy(
  key: Uint8Array,
  a: AcceptorHandshake,
  { json }: { json: string },
): HandshakeStep {
  const { hello } = dialer();
  const greeted = a.receive(hello);
  assert.ok(greeted.send);
  const body = new TextEncoder().encode(json);
  const signed = Uint8Array.of(body.length >> 8, body.length & 0xff, ...body);
  const mac = createHmac("sha256", key).update("kv dialer\n").update(hello).update(greeted.send);
  if (greeted.state === "encrypting") mac.update(createHash("sha256").update(certificate).digest());
  return a.receive(Uint8Array.of(...signed, ...mac.update(signed).digest()));
}

const jsonOf = (changes: object = {}, to: unknown = 2): string =>
  JSON.stringify({ to, identity: { ...identityOf(1), ...changes } });

test("two members meet, and each learns who the other is", () => {
  for (const chunkBytes of [Infinity, 1, 7]) {
    const { dialed, accepted } = meet(dialer(), acceptor(), { chunkBytes });
    assert.equal(dialed, { state: "accepted", send: null, peer: identityOf(2) });
    assert.is(accepted.state, "accepted");
    if (accepted.state === "accepted") assert.equal(accepted.peer, identityOf(1));
  }
});

test("the most members with the longest addresses fit into it", () => {
  const host = "h".repeat(253);
  const members = Array.from({ length: membersMax }, (_, i) => ({
    id: nodeId(2 ** 32 - membersMax + i),
    raft: `${host}:65535`,
    http: `${host}:65534`,
    incarnation: "f".repeat(32),
  }));
  const identity = { ...identityOf(2), members };
  const judge = (): PeerRejection => ({ reason: "wiped", detail: "x".repeat(2_000) });
  assertRejected(meet(dialer(), acceptor({ identity: () => identity, judge })).dialed, "wiped");
  const both = { identity: () => ({ ...identity, features: knownFeatures, zone: "z".repeat(63) }) };
  assert.is(meet(dialer(), acceptor(both)).dialed.state, "accepted");
});

test("without a secret on both sides they meet too", () => {
  const { dialed, accepted } = meet(dialer({ secrets: [] }), acceptor({ secrets: [] }));
  assert.is(dialed.state, "accepted");
  assert.is(accepted.state, "accepted");
});

test("another secret: both sides say so, and neither shows who it is", () => {
  const secrets = [new TextEncoder().encode("another")];
  const { dialed, accepted } = meet(dialer({ secrets }), acceptor());
  assertRejected(dialed, "wrongSecret");
  assertRejected(accepted, "wrongSecret");
  if (dialed.state === "rejected") assert.is(dialed.identity, null);
  assert.is(accepted.send?.byteLength, 34);
});

test("a forged MAC is rejected, and its JSON is not even parsed", () => {
  let judged = 0;
  const judge = (): null => {
    judged++;
    return null;
  };
  for (const json of [jsonOf(), "{ this is no JSON", ""]) {
    assertRejected(sealedBy(new Uint8Array(5), acceptor({ judge }), { json }), "wrongSecret");
  }
  assert.is(judged, 0);
});

test("any flipped bit of the dialer's identity is rejected", () => {
  const [, identity] = meet(dialer(), acceptor()).sent;
  const length = must(identity, "an identity was sent").length;
  for (let at = 0; at < length; at += 5) {
    const d = dialer();
    const a = acceptor();
    const greeted = greet(d, must(a.receive(d.hello).send, "a hello"));
    const bytes = must(greeted.send, "an identity").slice();
    bytes[at] = (bytes[at] ?? 0) ^ 1;
    const step = a.receive(bytes);
    assert.ok(step.state !== "accepted", `byte ${at}`);
  }
});

test("any flipped bit of the acceptor's answer is rejected", () => {
  for (let at = 2; at < 200; at += 5) {
    const d = dialer();
    const a = acceptor();
    const greeted = greet(d, must(a.receive(d.hello).send, "a hello"));
    const answer = must(a.receive(must(greeted.send, "an identity")).send, "an answer").slice();
    answer[at] = (answer[at] ?? 0) ^ 1;
    assertRejected(d.receive(answer), "wrongSecret");
  }
});

test("a recorded handshake, played again, is rejected", () => {
  const { sent, accepted } = meet(dialer(), acceptor());
  assert.is(accepted.state, "accepted");
  const again = acceptor();
  const [hello, identity] = sent;
  assert.is(again.receive(must(hello, "a hello")).state, "encrypting");
  assertRejected(again.receive(must(identity, "an identity")), "wrongSecret");
});

test("a recorded answer, played to a dialer again, is rejected", () => {
  const a = acceptor();
  const first = dialer();
  const hello = must(a.receive(first.hello).send, "a hello");
  const answer = must(a.receive(must(greet(first, hello).send, "an identity")).send, "an answer");
  const second = dialer();
  greet(second, hello);
  assertRejected(second.receive(answer), "wrongSecret");
});

test("a dialer that hears its own bytes is not taken in", () => {
  const d = dialer();
  assertRejected(d.receive(d.hello), "self");
  const reflected = dialer();
  const step = greet(reflected, must(acceptor().receive(dialer().hello).send, "a hello"));
  assertRejected(reflected.receive(must(step.send, "an identity")), "wrongSecret");
});

test("another cluster is rejected, and the dialer learns whose, but no directory's name", () => {
  const stranger = { ...identityOf(1), clusterId: "d".repeat(32) };
  const { dialed, accepted } = meet(dialer({ identity: () => stranger }), acceptor());
  assertRejected(accepted, "wrongCluster");
  assertRejected(dialed, "wrongCluster");
  const expected = { ...identityOf(2), incarnation: "0".repeat(32), members: [] };
  if (dialed.state === "rejected") assert.equal(dialed.identity, expected);
});

test("the dialer judges too, even where the acceptor has none of its doubts", () => {
  const judge = (): PeerRejection => ({ reason: "wiped", detail: "not the one I know" });
  const { dialed, accepted } = meet(dialer({ judge }), acceptor());
  assert.is(accepted.state, "accepted");
  assertRejected(dialed, "wiped");
});

test("a node reached at the address of another is rejected by both", () => {
  const { dialed, accepted } = meet(dialer({ to: nodeId(3) }), acceptor());
  assertRejected(accepted, "differentMembers");
  assertRejected(dialed, "differentMembers");
});

test("an acceptor that is not who was dialed is rejected though it says yes", () => {
  const { dialed, accepted } = meet(dialer(), acceptor({ identity: () => identityOf(3) }));
  assert.is(accepted.state, "accepted");
  assertRejected(dialed, "differentMembers");
});

test("two nodes with one id refuse each other", () => {
  const { dialed, accepted } = meet(dialer({ to: nodeId(1) }), acceptor(side(1)));
  assertRejected(accepted, "self");
  assertRejected(dialed, "self");
});

test("another protocol version is named, and told to the other end", () => {
  const hello = dialer().hello.slice();
  hello[5] = 9;
  const step = acceptor().receive(hello);
  assertRejected(step, "wrongVersion");
  if (step.state === "rejected") assert.match(step.rejection.detail, /version 9 .* this node 3/);
  const answer = must(step.send, "the acceptor's hello").slice();
  answer[5] = 8;
  assertRejected(dialer().receive(answer), "wrongVersion");
});

test("fields of a later version are ignored", () => {
  const [first, ...others] = identityOf(1).members;
  const members = [{ ...first, zone: "a" }, ...others];
  const step = sealedBy(secret, acceptor(), { json: jsonOf({ more: 1, members }) });
  assert.is(step.state, "accepted");
  if (step.state === "accepted") assert.equal(step.peer, identityOf(1));
});

test("each side learns which features the other one knows", () => {
  const withFeatures = (id: number) => ({ ...identityOf(id), features: [`of-${id}`] });
  const { dialed, accepted } = meet(
    dialer({ identity: () => withFeatures(1) }),
    acceptor({ identity: () => withFeatures(2) }),
  );
  assert.equal(dialed, { state: "accepted", send: null, peer: withFeatures(2) });
  if (accepted.state === "accepted") assert.equal(accepted.peer, withFeatures(1));
});

test("with another certificate in between, the two do not believe each other", () => {
  const shown = new TextEncoder().encode("another certificate");
  const { dialed, accepted } = meet(dialer(), acceptor(), { shown });
  assertRejected(accepted, "wrongSecret");
  assertRejected(dialed, "wrongSecret");
});

test("a node with a secret meets no node without one, and both sides say which has it", () => {
  const [own, theirs] = [/^this node has a shared secret/, /^the peer has a shared secret/];
  const first = meet(dialer({ secrets: [] }), acceptor());
  const second = meet(dialer(), acceptor({ secrets: [] }));
  for (const [step, detail] of [
    [first.dialed, theirs],
    [first.accepted, own],
    [second.dialed, own],
    [second.accepted, theirs],
  ] as const) {
    assertRejected(step, "wrongSecret");
    if (step.state === "rejected") assert.match(step.rejection.detail, detail);
  }
});

test("an acceptor with two secrets knows both, and answers with that of the dialer", () => {
  const next = new TextEncoder().encode("the next secret");
  for (const secrets of [[secret], [next], [next, new Uint8Array(1)]]) {
    const { dialed, accepted } = meet(dialer({ secrets }), acceptor({ secrets: [secret, next] }));
    assert.equal([dialed.state, accepted.state], ["accepted", "accepted"]);
  }
  const both = dialer({ secrets: [next, secret] });
  assertRejected(meet(both, acceptor()).dialed, "wrongSecret");
});

test("a peer of protocol version 1 is rejected with the step of the upgrade", () => {
  const hello = encodeHello(1, freshNonce());
  for (const secrets of [[], [secret]]) {
    for (const step of [dialer({ secrets }).receive(hello), acceptor({ secrets }).receive(hello)]) {
      assertRejected(step, "wrongVersion");
      if (step.state === "rejected")
        assert.match(step.rejection.detail, "upgrade each node to 2.0.0 first");
    }
  }
});

test("whoever does not speak the protocol is rejected at the first wrong byte, without an answer", () => {
  for (const text of ["GET / HTTP/1.1\r\n", "k", "kvP", "kvPS", "\0"]) {
    const step = acceptor().receive(new TextEncoder().encode(text));
    if ("kvPR".startsWith(text)) assert.is(step.state, "waiting");
    else assertRejected(step, "malformed");
    assert.is(step.send, null);
  }
});

test("more bytes than the step at hand can have are rejected", () => {
  const { hello } = dialer();
  assertRejected(acceptor().receive(Uint8Array.of(...hello, 0)), "malformed");
  assertRejected(acceptor().receive(new Uint8Array(16_384)), "malformed");
  const a = acceptor();
  a.receive(hello);
  assertRejected(a.receive(Uint8Array.of(0xff, 0xff)), "malformed");
  const b = acceptor();
  b.receive(hello);
  assertRejected(b.receive(new Uint8Array(35)), "malformed");
});

test("JSON that is no identity is rejected although its MAC is right", () => {
  const [first] = identityOf(1).members;
  const wrong = [
    "",
    "null",
    "[]",
    "{",
    "\u{feff}{}",
    jsonOf({}, "2"),
    jsonOf({}, 0),
    jsonOf({ nodeId: 0 }),
    jsonOf({ nodeId: 2 ** 32 }),
    jsonOf({ nodeId: 1.5 }),
    jsonOf({ incarnation: "1".repeat(31) }),
    jsonOf({ incarnation: "A".repeat(32) }),
    jsonOf({ clusterId: "" }),
    jsonOf({ clusterId: undefined }),
    jsonOf({ features: "a" }),
    jsonOf({ features: [1] }),
    jsonOf({ members: {} }),
    jsonOf({ members: [first, first] }),
    jsonOf({ revision: -1 }),
    jsonOf({ members: [{ ...first, raft: "" }] }),
    jsonOf({
      members: Array.from({ length: membersMax + 1 }, (_, i) => ({ ...first, id: i + 1 })),
    }),
  ];
  for (const json of wrong) assertRejected(sealedBy(secret, acceptor(), { json }), "malformed");
  assert.is(sealedBy(secret, acceptor(), { json: jsonOf() }).state, "accepted");
});

test("whatever a stranger sends, a verdict or patience is the answer", () => {
  for (let cycle = 0; cycle < 2_000; cycle++) {
    const bytes = Uint8Array.from({ length: 1 + random.below(300) }, () => random.below(256));
    const a = acceptor();
    if (cycle % 2 === 0) a.receive(dialer().hello);
    assert.ok(a.receive(bytes).state !== "accepted");
  }
});

test.run();
