/**
 * The handshake on a new connection between two nodes. It does no I/O: the caller passes in the received bytes, and gets
 * bytes to send and a result. The dialer D and the acceptor A send
 *
 *     D  hello     magic, u16 protocol version, 16 bytes nonce
 *     A  hello     magic, u16 protocol version, 16 bytes nonce of its own
 *     --           from here on, both use TLS (version 3). A shows a certificate that it has signed itself
 *     D  identity  u16 length, JSON {to, identity}, 32 bytes MAC
 *     A  answer    u16 length, JSON {accepted: true, identity}
 *                  or {accepted: false, identity, reason, detail}, 32 bytes MAC
 *
 * The MAC is HMAC-SHA256 with the shared secret as key. It covers a label for the side, all bytes sent so far, and the
 * SHA-256 of A's certificate. So a recorded or reflected handshake fails, and so does a program in between: it has to
 * show a certificate of its own. No JSON is parsed before its MAC is verified. Without a secret the key is empty and the
 * MAC proves nothing, so kv then accepts loopback addresses only.
 *
 * A node with a secret uses version 3. A node without one uses version 2, which lacks TLS. Both sides must use the same
 * version, so a program in between cannot make them send in the clear. Unknown fields of the JSON are ignored.
 *
 * The watchdog of a blocked node sends JSON {notice} in the place of its identity (`block-notice.ts`). A then closes the connection.
 *
 * The handshake is kv's own, because it proves the shared secret. The encryption is the TLS of the runtime.
 */

import {
  identityFields,
  readPeerIdentity,
  type PeerIdentity,
} from "../../protocol/peer-identity.ts";
import { readBlockNotice, type BlockNotice } from "../../protocol/block-notice.ts";
import { isNodeId, type NodeId } from "../../raft/entry.ts";
import { peerRejectionReasons, type PeerRejection } from "../members/rejection-reasons.ts";
import { versionAdvice } from "../members/version-advice.ts";
import { assert } from "../../base/assert.ts";
import {
  acceptorLabel,
  dialerLabel,
  encodeHello,
  encryptedVersion,
  equal,
  Incoming,
  macBytes,
  plainVersion,
  protocolVersion,
  Transcript,
  wrongMac,
} from "./handshake-bytes.ts";
import { objectOf } from "../../protocol/peer-json.ts";

/** Maximum characters of the detail in a rejection. The rest is not sent. */
const detailLengthMax = 1_024;

export interface HandshakeOptions {
  readonly self: NodeId;
  /** The shared secrets. A dialer uses the first one, and an acceptor knows them all. */
  readonly secrets: readonly Uint8Array[];
  /** `nonceBytes` unpredictable bytes. Use them for one handshake only. */
  readonly nonce: Uint8Array;
  /** Returns the current identity of this node. */
  readonly identity: () => PeerIdentity;
  /** Called once, when the peer has proved that it knows the secret. Null accepts the peer. */
  readonly judge: (peer: PeerIdentity) => PeerRejection | null;
}

export interface DialerOptions extends HandshakeOptions {
  /** The node that is expected at the address. */
  readonly to: NodeId;
}

export interface AcceptorOptions extends HandshakeOptions {
  /** The certificate that this node shows, in DER. Null without a secret. */
  readonly certificate: Uint8Array | null;
}

/** Result of received bytes. Send `send` in any case. After `accepted` or `rejected`, pass in no more bytes. */
export type HandshakeStep =
  | { readonly state: "waiting"; readonly send: Uint8Array | null }
  /** Start TLS after `send`. A dialer then calls `secured`. */
  | { readonly state: "encrypting"; readonly send: Uint8Array | null }
  | { readonly state: "accepted"; readonly send: Uint8Array | null; readonly peer: PeerIdentity }
  | {
      readonly state: "rejected";
      readonly send: Uint8Array | null;
      readonly rejection: PeerRejection;
      /** Identity of the peer; null if it is not proved. */
      readonly identity: PeerIdentity | null;
      /** True if the peer has rejected this node. Default: this node has rejected the peer. */
      readonly isTheirs?: boolean;
      /** Present if the dialer has proved the secret, and has only sent this notice. */
      readonly notice?: BlockNotice;
    };

// ------------------------------------------------------------------ the dialer

export class DialerHandshake {
  readonly #options: DialerOptions;
  readonly #transcript: Transcript;
  readonly #incoming = new Incoming();
  readonly hello: Uint8Array;
  readonly #version: number;
  #isGreeted = false;

  /** Send `hello` first. */
  constructor(options: DialerOptions) {
    this.#options = options;
    this.#transcript = new Transcript(options.secrets);
    this.#version = protocolVersion(options.secrets);
    this.hello = encodeHello(this.#version, options.nonce);
  }

  receive(chunk: Uint8Array): HandshakeStep {
    if (!this.#incoming.add(chunk)) return rejected("malformed", "more bytes than an answer has");
    return this.#isGreeted ? this.#readAnswer() : this.#readHello();
  }

  /** TLS has started. `certificate` is that of the acceptor, in DER. */
  secured(certificate: Uint8Array): HandshakeStep {
    this.#transcript.addCertificate(certificate);
    return this.#sendIdentity();
  }

  #readHello(): HandshakeStep {
    const problem = prefixProblem(this.#incoming, this.#version);
    if (problem) return rejected(problem.reason, problem.detail);
    const hello = this.#incoming.takeHello();
    if (hello === null) return waiting;
    if (equal(hello, this.hello)) return rejected("self", "the connection leads back to this node");
    if (!this.#incoming.isEmpty) return rejected("malformed", "more bytes than a hello has");
    this.#isGreeted = true;
    this.#transcript.add(this.hello);
    this.#transcript.add(hello);
    return this.#version >= encryptedVersion
      ? { state: "encrypting", send: null }
      : this.#sendIdentity();
  }

  #sendIdentity(): HandshakeStep {
    const { to, identity } = this.#options;
    const body = { to, identity: identityFields(identity()) };
    return { state: "waiting", send: this.#transcript.seal(dialerLabel, body) };
  }

  #readAnswer(): HandshakeStep {
    const sealed = this.#incoming.takeSealed();
    if (sealed === "waiting") return waiting;
    if (sealed === "malformed") return rejected("malformed", "an answer with an invalid length");
    const value = this.#transcript.open(acceptorLabel, sealed);
    if (value === wrongMac) {
      const { to } = this.#options;
      return rejected(
        "wrongSecret",
        `node ${to} has another shared secret: start all nodes with the same secret`,
      );
    }
    return this.#judgeAnswer(value);
  }

  #judgeAnswer(value: unknown): HandshakeStep {
    const said = readAnswer(value);
    if (said === null) return rejected("malformed", "an answer without the expected fields");
    const { identity } = said;
    if (said.rejection) {
      return { state: "rejected", send: null, rejection: said.rejection, identity, isTheirs: true };
    }
    const rejection = this.#judgeIdentity(identity);
    if (rejection) return { state: "rejected", send: null, rejection, identity };
    return { state: "accepted", send: null, peer: identity };
  }

  #judgeIdentity(peer: PeerIdentity): PeerRejection | null {
    const { self, to, judge } = this.#options;
    if (peer.nodeId === self) return ownId(self);
    if (peer.nodeId !== to) return elsewhere(to, peer.nodeId);
    return judge(peer);
  }
}

function readAnswer(
  value: unknown,
): { identity: PeerIdentity; rejection: PeerRejection | null } | null {
  const fields = objectOf(value);
  const identity = readPeerIdentity(fields?.["identity"]);
  if (fields === null || identity === null) return null;
  const { accepted, detail } = fields;
  if (accepted === true) return { identity, rejection: null };
  if (accepted !== false || typeof detail !== "string") return null;
  // A later version may send reasons that this one does not know.
  const reason = peerRejectionReasons.find((known) => known === fields["reason"]) ?? "malformed";
  return { identity, rejection: { reason, detail } };
}

// ------------------------------------------------------------------ the acceptor

export class AcceptorHandshake {
  readonly #options: AcceptorOptions;
  readonly #transcript: Transcript;
  readonly #incoming = new Incoming();
  readonly #version: number;
  #isGreeted = false;

  constructor(options: AcceptorOptions) {
    this.#options = options;
    this.#transcript = new Transcript(options.secrets);
    this.#version = protocolVersion(options.secrets);
  }

  /** The secret that the dialer has proved to know. Null before that, and if there is none. */
  get secret(): Uint8Array | null {
    return this.#options.secrets.length === 0 ? null : this.#transcript.provedKey;
  }

  receive(chunk: Uint8Array): HandshakeStep {
    if (!this.#incoming.add(chunk)) return rejected("malformed", "more bytes than an identity has");
    return this.#isGreeted ? this.#readIdentity() : this.#readHello();
  }

  #readHello(): HandshakeStep {
    const { nonce, certificate } = this.#options;
    const ownHello = encodeHello(this.#version, nonce);
    const problem = prefixProblem(this.#incoming, this.#version);
    if (problem) {
      // A node with another version learns this node's version. Any other client learns nothing.
      const send = problem.reason === "malformed" ? null : ownHello;
      return { ...rejected(problem.reason, problem.detail), send };
    }
    const hello = this.#incoming.takeHello();
    if (hello === null) return waiting;
    // The identity needs this node's nonce, so it cannot come with the hello.
    if (!this.#incoming.isEmpty) return rejected("malformed", "more bytes than a hello has");
    this.#isGreeted = true;
    this.#transcript.add(hello);
    this.#transcript.add(ownHello);
    if (this.#version < encryptedVersion) return { state: "waiting", send: ownHello };
    assert(certificate !== null, "a node with a secret has a certificate");
    this.#transcript.addCertificate(certificate);
    return { state: "encrypting", send: ownHello };
  }

  #readIdentity(): HandshakeStep {
    const sealed = this.#incoming.takeSealed();
    if (sealed === "waiting") return waiting;
    if (sealed === "malformed") return rejected("malformed", "an identity with an invalid length");
    const value = this.#transcript.open(dialerLabel, sealed);
    if (value === wrongMac) {
      // The answer has zeros as MAC. With a real one, an attacker could test guessed secrets offline.
      const send = new Uint8Array(2 + macBytes);
      const detail = "the peer has another shared secret: start all nodes with the same secret";
      return { ...rejected("wrongSecret", detail), send };
    }
    const fields = objectOf(value);
    const notice = readBlockNotice(fields?.["notice"]);
    if (notice !== null) return { ...rejected("malformed", "a notice has no identity"), notice };
    const peer = readPeerIdentity(fields?.["identity"]);
    const to = fields?.["to"];
    if (peer === null || !isNodeId(to)) return rejected("malformed", "an invalid identity");
    return this.#answer(peer, this.#judge(peer, to));
  }

  #judge(peer: PeerIdentity, to: number): PeerRejection | null {
    const { self, judge } = this.#options;
    if (peer.nodeId === self) return ownId(self);
    if (to !== self) return elsewhere(to, self);
    return judge(peer);
  }

  #answer(peer: PeerIdentity, rejection: PeerRejection | null): HandshakeStep {
    const identity = identityFields(this.#options.identity());
    if (rejection === null) {
      const send = this.#transcript.seal(acceptorLabel, { accepted: true, identity });
      return { state: "accepted", send, peer };
    }
    const detail = rejection.detail.slice(0, detailLengthMax);
    // A rejected peer learns the node and the cluster, but no incarnation: that could be used to pose as a member.
    const stranger = { ...identity, incarnation: "0".repeat(32), members: [] };
    const body = { accepted: false, identity: stranger, reason: rejection.reason, detail };
    const send = this.#transcript.seal(acceptorLabel, body);
    return { state: "rejected", send, rejection, identity: peer };
  }
}

// ------------------------------------------------------------------ what both sides need

const waiting: HandshakeStep = { state: "waiting", send: null };

const rejected = (reason: PeerRejection["reason"], detail: string) =>
  ({ state: "rejected", send: null, rejection: { reason, detail }, identity: null }) as const;

const ownId = (self: NodeId): PeerRejection => ({
  reason: "self",
  detail: `both nodes have the id ${self}`,
});

const elsewhere = (expected: number, actual: number): PeerRejection => ({
  reason: "differentMembers",
  detail: `node ${expected} was expected at the address of node ${actual}`,
});

/** Checks magic and version. They come first in every version of the protocol. */
function prefixProblem(incoming: Incoming, own: number): PeerRejection | null {
  if (!incoming.hasMagic) {
    return { reason: "malformed", detail: "the other end does not use kv's peer protocol" };
  }
  const { version } = incoming;
  if (version === null || version === own) return null;
  if (version === plainVersion || version === encryptedVersion) {
    const [has, lacks] =
      own === plainVersion ? ["the peer", "this node"] : ["this node", "the peer"];
    const detail = `${has} has a shared secret, and ${lacks} has none: start all nodes with the same secret`;
    return { reason: "wrongSecret", detail };
  }
  const detail =
    version < plainVersion
      ? `the peer runs a version of kv before 2.0.0: ${versionAdvice({ isHeld: false })}`
      : `the peer uses version ${version} of the peer protocol, and this node ${own}: upgrade this node`;
  return { reason: "wrongVersion", detail };
}
