/**
 * The bytes of the handshake between two nodes (`handshake.ts`): what they mean, and the MACs that cover them.
 * The program of the watchdog thread includes this file, so it imports no package.
 */

import { Buffer } from "node:buffer";
import { createHash, createHmac, timingSafeEqual } from "node:crypto";
import { assert, must } from "../../base/assert.ts";
import { decodeJson } from "../../base/json.ts";

export const encryptedVersion: number = 3;
export const plainVersion: number = 2;

/** Without a secret, nodes listen on loopback addresses only, so they need no encryption. */
export const protocolVersion = (secrets: readonly Uint8Array[]): number =>
  secrets.length === 0 ? plainVersion : encryptedVersion;

export const dialerLabel = "kv dialer\n";
export const acceptorLabel = "kv acceptor\n";
export const nonceBytes = 16;
export const macBytes = 32;
export const wrongMac = Symbol("the MAC is wrong");

const magic = new TextEncoder().encode("kvPR");
const prefixBytes = magic.byteLength + 2;
const helloBytes = prefixBytes + nonceBytes;
/** Maximum bytes of an identity: enough for the maximum number of members with the longest addresses. */
const jsonBytesMax = 48 << 10;
const sealedBytesMax = 2 + jsonBytesMax + macBytes;

export const equal = (a: Uint8Array, b: Uint8Array): boolean =>
  a.byteLength === b.byteLength && timingSafeEqual(a, b);

/** The result has memory of its own, which a small `Buffer` has not. */
const concat = (parts: readonly Uint8Array[]): Uint8Array => new Uint8Array(Buffer.concat(parts));

const encodeUint16 = (value: number): Uint8Array => Uint8Array.of(value >> 8, value & 0xff);

const uint16 = (bytes: Uint8Array, offset: number): number =>
  ((bytes[offset] ?? 0) << 8) | (bytes[offset + 1] ?? 0);

export function encodeHello(version: number, nonce: Uint8Array): Uint8Array {
  assert(nonce.byteLength === nonceBytes, "a nonce has its length");
  return concat([magic, encodeUint16(version), nonce]);
}

const helloVersion = (hello: Uint8Array): number => uint16(hello, magic.byteLength);

/** All bytes that both sides have sent so far, in order. The MACs cover them. */
export class Transcript {
  readonly #keys: readonly Uint8Array[];
  /** The key of all MACs: that of the first one. */
  #key: Uint8Array | null = null;
  readonly #parts: Uint8Array[] = [];

  constructor(secrets: readonly Uint8Array[]) {
    this.#keys = secrets.length === 0 ? [new Uint8Array(0)] : secrets;
  }

  add(bytes: Uint8Array): void {
    this.#parts.push(bytes);
  }

  /** `certificate` is the acceptor's, in DER. */
  addCertificate(certificate: Uint8Array): void {
    this.add(createHash("sha256").update(certificate).digest());
  }

  /** The key that the other side has used. Null before its first MAC. */
  get provedKey(): Uint8Array | null {
    return this.#key;
  }

  /** Encodes `body` as length, JSON and MAC, and adds them to the transcript. */
  seal(label: string, body: unknown): Uint8Array {
    const json = Buffer.from(JSON.stringify(body));
    assert(json.byteLength <= jsonBytesMax, "an identity fits into the handshake");
    const signed = concat([encodeUint16(json.byteLength), json]);
    this.add(signed);
    this.#key ??= must(this.#keys[0], "there is a key");
    const mac = this.#mac(label, this.#key);
    this.add(mac);
    return concat([signed, mac]);
  }

  /** Verifies the MAC and returns the JSON value: `wrongMac` if the MAC is wrong, undefined if the JSON is invalid. */
  open(label: string, sealed: Uint8Array): unknown {
    const signed = sealed.subarray(0, -macBytes);
    const mac = sealed.subarray(-macBytes);
    this.add(signed);
    const keys = this.#key === null ? this.#keys : [this.#key];
    const key = keys.find((each) => equal(mac, this.#mac(label, each)));
    if (key === undefined) return wrongMac;
    this.#key = key;
    this.add(mac);
    return decodeJson(signed.subarray(2));
  }

  #mac(label: string, key: Uint8Array): Uint8Array {
    const hmac = createHmac("sha256", key).update(label);
    for (const part of this.#parts) hmac.update(part);
    return new Uint8Array(hmac.digest());
  }
}

/** Received bytes that are not read yet. There are at most as many as the longest message of a handshake has. */
export class Incoming {
  readonly #bytes = new Uint8Array(sealedBytesMax);
  #filled = 0;

  get isEmpty(): boolean {
    return this.#filled === 0;
  }

  /** Returns false if the bytes are more than any message of a handshake. */
  add(chunk: Uint8Array): boolean {
    if (chunk.byteLength > sealedBytesMax - this.#filled) return false;
    this.#bytes.set(chunk, this.#filled);
    this.#filled += chunk.byteLength;
    return true;
  }

  /** Whether the bytes so far begin as a hello does. */
  get hasMagic(): boolean {
    const seen = Math.min(this.#filled, magic.byteLength);
    return equal(this.#bytes.subarray(0, seen), magic.subarray(0, seen));
  }

  /** Version in the received hello; null while it is incomplete. */
  get version(): number | null {
    return this.#filled < prefixBytes ? null : helloVersion(this.#bytes);
  }

  takeHello(): Uint8Array | null {
    return this.#filled < helloBytes ? null : this.#take(helloBytes);
  }

  /** Takes length, JSON and MAC. Returns "malformed" if more bytes follow. */
  takeSealed(): Uint8Array | "waiting" | "malformed" {
    if (this.#filled < 2) return "waiting";
    const length = uint16(this.#bytes, 0);
    const total = 2 + length + macBytes;
    if (length > jsonBytesMax || this.#filled > total) return "malformed";
    return this.#filled < total ? "waiting" : this.#take(total);
  }

  #take(count: number): Uint8Array {
    const taken = this.#bytes.slice(0, count);
    this.#bytes.copyWithin(0, count, this.#filled);
    this.#filled -= count;
    return taken;
  }
}
