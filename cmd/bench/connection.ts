/**
 * A minimal HTTP/1.1 connection, so that `kv bench` measures the server and not the client. It has one
 * request at a time, and reads only the parts of an answer that a measurement needs.
 */

import { Buffer } from "node:buffer";
import { accessToken } from "../../node/outbound/access-token.ts";
import { formatAddress } from "../../server/socket/address.ts";
import { clientCertificates } from "../../node/outbound/certificates.ts";
import { sockets } from "../../server/socket/runtime.ts";
import type { RuntimeSocket, SocketAddress } from "../../server/socket/socket.ts";

/** Maximum size of the head of an answer. A longer head does not come from a kv node. */
const headBytesMax = 64 << 10;
/** Maximum size of an error document that is kept, because it contains the code. */
const refusalBytesMax = 16 << 10;
/** Smaller values are copied and sent together with the head of the request. */
const joinedBytesMax = 16 << 10;

const lastChunk = Buffer.from("0\r\n\r\n");
const none = Buffer.alloc(0);

export interface BenchEndpoint extends SocketAddress {
  /** Whether the node serves HTTPS. Default: false. */
  readonly isSecure?: boolean;
}

export interface BenchReply {
  readonly status: number;
  /** The beginning of the body if the status is 400 or more, otherwise empty. */
  readonly body: string;
  /** The time in the `Retry-After` header of an error; 0 if there is none. */
  readonly retryAfterMs: number;
}

export interface ConnectionEvents {
  readonly opened: () => void;
  readonly answered: (reply: BenchReply) => void;
  /** The server has closed the connection. It is not called after `close`. */
  readonly closed: () => void;
}

export class BenchConnection {
  readonly #socket: RuntimeSocket;
  readonly #events: ConnectionEvents;
  /** The headers of every request. */
  readonly #headers: string;
  /** The incomplete head of the answer, or the part of the body that is kept. */
  #held: Buffer | null = null;
  #status = 0;
  #retryAfterMs = 0;
  /** The last bytes of a chunked body, because the final chunk may arrive in parts. */
  #tail: Buffer = none;
  /** The remaining bytes of the body. Null while the head is read, -1 for a chunked body. */
  #bodyLeft: number | null = null;

  constructor({ isSecure = false, ...address }: BenchEndpoint, events: ConnectionEvents) {
    this.#events = events;
    const { host } = address;
    const token = accessToken();
    const authorization = token === null ? "" : `\r\nAuthorization: Bearer ${token}`;
    this.#headers = `Host: ${formatAddress(address)}${authorization}`;
    this.#socket = sockets.dial(address, {
      connected: () => {
        if (isSecure) this.#socket.startTls({ host, ...clientCertificates() });
        else events.opened();
      },
      secured: () => events.opened(),
      data: (chunk) => this.#take(chunk),
      drained: () => {},
      ended: () => {
        this.#socket.destroy();
        events.closed();
      },
      closed: () => events.closed(),
    });
  }

  get(path: string): void {
    this.#socket.write(Buffer.from(`GET ${path} HTTP/1.1\r\n${this.#headers}\r\n\r\n`, "latin1"));
  }

  /** The caller must not change `value` afterwards. */
  put(path: string, value: Buffer): void {
    const length = value.byteLength;
    const head = `PUT ${path} HTTP/1.1\r\n${this.#headers}\r\nContent-Length: ${length}\r\n\r\n`;
    if (length > joinedBytesMax) {
      this.#socket.write(Buffer.from(head, "latin1"));
      this.#socket.write(value);
      return;
    }
    const bytes = Buffer.allocUnsafe(head.length + length);
    bytes.write(head, 0, "latin1");
    value.copy(bytes, head.length);
    this.#socket.write(bytes);
  }

  close(): void {
    this.#socket.destroy();
  }

  #take(chunk: Buffer): void {
    if (this.#bodyLeft !== null) return this.#takeBody(chunk);
    const bytes = this.#held === null ? chunk : Buffer.concat([this.#held, chunk]);
    const end = bytes.indexOf("\r\n\r\n");
    if (end < 0) {
      this.#held = bytes;
      if (bytes.byteLength > headBytesMax) this.#fail();
      return;
    }
    this.#held = null;
    const head = bytes.toString("latin1", 0, end);
    this.#status = Number(head.slice(9, 12));
    const isRefused = this.#status >= 400;
    const retry = isRefused
      ? /\r\nretry-after: *(\d{1,6})\r\n/i.exec(`${head}\r\n`)?.[1]
      : undefined;
    this.#retryAfterMs = retry === undefined ? 0 : 1_000 * Number(retry);
    const length = /content-length: *(\d+)/i.exec(head)?.[1];
    this.#bodyLeft = length === undefined ? -1 : Number(length);
    if (this.#status === 204 || this.#status === 304) this.#bodyLeft = 0;
    this.#takeBody(bytes.subarray(end + 4));
  }

  #takeBody(chunk: Buffer): void {
    if (this.#status >= 400) this.#keep(chunk);
    if (this.#bodyLeft === -1) {
      this.#tail = Buffer.concat([this.#tail, chunk]).subarray(-lastChunk.byteLength);
      if (!this.#tail.equals(lastChunk)) return;
      this.#tail = none;
      this.#bodyLeft = 0;
    } else {
      this.#bodyLeft = (this.#bodyLeft ?? 0) - chunk.byteLength;
    }
    if (this.#bodyLeft > 0) return;
    const body = this.#held === null ? "" : this.#held.toString("utf8");
    this.#held = null;
    this.#bodyLeft = null;
    this.#events.answered({ status: this.#status, body, retryAfterMs: this.#retryAfterMs });
  }

  #keep(chunk: Buffer): void {
    const kept = this.#held === null ? chunk : Buffer.concat([this.#held, chunk]);
    this.#held = kept.subarray(0, refusalBytesMax);
  }

  #fail(): void {
    this.#socket.destroy();
    this.#events.closed();
  }
}
