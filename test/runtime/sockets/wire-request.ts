/**
 * One request over a connection of its own, in HTTP/1.1 or HTTP/2. The test decides when each byte is sent, and whether the
 * answer is read. The clients of the runtimes would correct or hide much of that.
 */

import { Buffer } from "node:buffer";
import { connect, type Socket } from "node:net";
import { untilHolds } from "../../server/until-holds.ts";

export const protocols = ["HTTP/1.1", "HTTP/2"] as const;
export type Protocol = (typeof protocols)[number];

/** How a client gives up. HTTP/2 can reset the stream, with an error or without one. HTTP/1.1 can only close. */
export const leavings = ["close", "cancel", "quietly"] as const;
export type Leaving = (typeof leavings)[number];

export interface WireHead {
  readonly method: string;
  readonly target: string;
  /** Names are in lower case. */
  readonly headers?: Readonly<Record<string, string>>;
  /** The declared length of the body. `none`: a body without one follows. Default: there is no body. */
  readonly length?: number | "none";
  /** The client takes nothing of the answer's body. */
  readonly stalls?: boolean;
}

export abstract class WireRequest {
  /** 0 before the answer. */
  status = 0;
  hasContinue = false;
  text = "";
  /** Null while more of the answer may follow. */
  end: "whole" | "cut" | null = null;
  protected readonly socket: Socket;
  protected input: Buffer = Buffer.alloc(0);

  constructor(port: number) {
    this.socket = connect(port, "127.0.0.1");
    this.socket.setNoDelay(true);
    this.socket.on("error", () => {});
    this.socket.on("close", () => (this.end ??= "cut"));
    this.socket.on("data", (chunk: Buffer) => {
      this.input = Buffer.concat([this.input, chunk]);
      while (this.end === null && this.parse());
    });
  }

  /** Takes the next piece of the input. Returns false if it is incomplete. */
  protected abstract parse(): boolean;
  /** Sends a part of the body. */
  abstract send(text: string): this;
  /** Ends the body. */
  abstract finish(): this;
  abstract leave(way: Leaving): void;

  protected take(bytes: number): Buffer {
    const taken = this.input.subarray(0, bytes);
    this.input = this.input.subarray(bytes);
    return taken;
  }

  /** Closes the connection, after what was written. */
  close(): void {
    this.socket.write("", () => this.socket.destroy());
  }

  async ended(): Promise<this> {
    await untilHolds("the answer has ended", () => this.end !== null);
    this.socket.destroy();
    return this;
  }

  get json(): Record<string, unknown> {
    return JSON.parse(this.text) as Record<string, unknown>;
  }
}

class Http1Request extends WireRequest {
  readonly #head: WireHead;
  /** The rest of the answer's body. */
  #left: number | "chunks" = 0;

  constructor(port: number, head: WireHead) {
    super(port);
    const { method, target, headers = {}, length } = head;
    this.#head = head;
    const framing =
      length === "none" ? { "transfer-encoding": "chunked" } : { "content-length": length ?? 0 };
    const fields = Object.entries({ host: "localhost", ...framing, ...headers });
    const lines = fields.map(([name, value]) => `${name}: ${value}\r\n`).join("");
    this.socket.write(`${method} ${target} HTTP/1.1\r\n${lines}\r\n`);
    if (head.stalls === true) this.socket.pause();
  }

  send(text: string): this {
    const isChunk = this.#head.length === "none" && text !== "";
    this.socket.write(isChunk ? `${text.length.toString(16)}\r\n${text}\r\n` : text);
    return this;
  }

  finish(): this {
    if (this.#head.length === "none") this.socket.write("0\r\n\r\n");
    return this;
  }

  leave(): void {
    this.close();
  }

  protected parse(): boolean {
    if (this.status === 0) return this.#parseHead();
    if (this.#left === "chunks") return this.#parseChunk();
    const part = this.take(this.#left);
    this.text += part.toString("latin1");
    this.#left -= part.length;
    if (this.#left === 0) this.end = "whole";
    return false;
  }

  #parseHead(): boolean {
    const end = this.input.indexOf("\r\n\r\n");
    if (end < 0) return false;
    const head = this.take(end + 4).toString("latin1");
    const status = Number(head.split(" ")[1]);
    if (status === 100) this.hasContinue = true;
    else this.status = status;
    const length = Number(/\r\ncontent-length: (\d+)/i.exec(head)?.[1] ?? 0);
    const isChunked = /\r\ntransfer-encoding: chunked/i.test(head);
    this.#left = this.#head.method === "HEAD" ? 0 : isChunked ? "chunks" : length;
    return true;
  }

  #parseChunk(): boolean {
    const start = this.input.indexOf("\r\n") + 2;
    const size = Number.parseInt(this.input.toString("latin1", 0, start), 16);
    if (start < 2 || this.input.length < start + size + 2) return false;
    this.text += this.take(start + size + 2).toString("latin1", start, start + size);
    if (size === 0) this.end = "whole";
    return true;
  }
}

/** RFC 9113 §6. */
const frames = { data: 0, headers: 1, reset: 3, settings: 4, windowUpdate: 8 };
const endStream = 1;
const endHeaders = 4;
const frameBytesMax = 16_384;
const windowMax = 2 ** 31 - 1;

const uint32 = (value: number): Buffer => Buffer.from(value.toString(16).padStart(8, "0"), "hex");

/** RFC 7541 §5.2, without Huffman coding. */
function literal(text: string): Buffer {
  const rest = text.length - 127;
  const length = rest < 0 ? [text.length] : [127, (rest % 128) | 128, rest >> 7];
  return Buffer.concat([Buffer.from(length), Buffer.from(text, "latin1")]);
}

/** The status in a block of headers, which begins with it. This client allows no dynamic table (RFC 7541 §6). */
function statusIn(block: Buffer): number {
  let at = 0;
  while (block.readUInt8(at) >> 5 === 1) at++;
  const first = block.readUInt8(at);
  if (first >= 0x88) return [200, 204, 206, 304, 400, 404, 500][first - 0x88] ?? 0;
  const length = block.readUInt8(at + 1);
  const value = block.subarray(at + 2, at + 2 + (length & 127));
  if (length < 128) return Number(value.toString());
  const bits = [...value].map((byte) => byte.toString(2).padStart(8, "0")).join("");
  // The Huffman codes of 0 to 2 have five bits, and those of 3 to 9 six.
  const codes = bits.match(/000..|011.../g) ?? [];
  const digits = codes.map((code) => Number.parseInt(code, 2) - (code.length === 6 ? 22 : 0));
  return Number(digits.join(""));
}

export class Http2Request extends WireRequest {
  readonly #hasBody: boolean;
  /** The body waits until the server has opened its windows. */
  #waiting: Buffer[] | null = [];

  constructor(port: number, { method, target, headers = {}, length, stalls }: WireHead) {
    super(port);
    this.#hasBody = length !== undefined;
    const settings = [Buffer.of(0, 1), uint32(0), Buffer.of(0, 4), uint32(stalls ? 0 : windowMax)];
    const line = {
      ":method": method,
      ":scheme": "http",
      ":authority": "localhost",
      ":path": target,
    };
    const declared = typeof length === "number" ? { "content-length": String(length) } : {};
    const fields = Object.entries({ ...line, ...declared, ...headers });
    const block = fields.flatMap(([name, value]) => [Buffer.of(0), literal(name), literal(value)]);
    const flags = endHeaders | (this.#hasBody ? 0 : endStream);
    this.socket.write(
      Buffer.concat([
        Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
        frame(frames.settings, { stream: 0 }, Buffer.concat(settings)),
        frame(frames.windowUpdate, { stream: 0 }, uint32(windowMax - 65_535)),
        frame(frames.headers, { flags }, Buffer.concat(block)),
      ]),
    );
  }

  #write(bytes: Buffer): void {
    if (this.#waiting === null) this.socket.write(bytes);
    else this.#waiting.push(bytes);
  }

  send(text: string): this {
    for (let at = 0; at < text.length; at += frameBytesMax) {
      this.#write(frame(frames.data, {}, Buffer.from(text.slice(at, at + frameBytesMax))));
    }
    return this;
  }

  finish(): this {
    if (this.#hasBody) this.#write(frame(frames.data, { flags: endStream }, Buffer.alloc(0)));
    return this;
  }

  /** Resets the stream and closes the connection, without waiting for the server. */
  abandon(): void {
    this.socket.write(frame(frames.reset, {}, uint32(0)));
    this.close();
  }

  /** A client that stalls takes this many more bytes of the answer. */
  allow(bytes: number): void {
    this.#write(frame(frames.windowUpdate, {}, uint32(bytes)));
  }

  leave(way: Leaving): void {
    if (way === "close") this.close();
    else this.#write(frame(frames.reset, {}, uint32(way === "cancel" ? 8 : 0)));
  }

  protected parse(): boolean {
    if (this.input.length < 9 || this.input.length < 9 + this.input.readUIntBE(0, 3)) return false;
    const whole = this.take(9 + this.input.readUIntBE(0, 3));
    const [type, flags, payload] = [whole.readUInt8(3), whole.readUInt8(4), whole.subarray(9)];
    if (type === frames.settings && flags === 0) {
      this.socket.write(frame(frames.settings, { stream: 0, flags: 1 }, Buffer.alloc(0)));
    }
    if (type === frames.windowUpdate) {
      for (const bytes of this.#waiting ?? []) this.socket.write(bytes);
      this.#waiting = null;
    }
    if (type === frames.headers && statusIn(payload) === 100) this.hasContinue = true;
    else if (type === frames.headers) this.status = statusIn(payload);
    if (type === frames.data) this.text += payload.toString("latin1");
    if (type <= frames.headers && (flags & endStream) !== 0) this.end = "whole";
    if (type === frames.reset) this.end = "cut";
    return true;
  }
}

function frame(type: number, { stream = 1, flags = 0 }, payload: Buffer): Buffer {
  const length = uint32(payload.length).subarray(1);
  return Buffer.concat([length, Buffer.of(type, flags), uint32(stream), payload]);
}

export const wireRequest = (protocol: Protocol, port: number, head: WireHead): WireRequest =>
  protocol === "HTTP/2" ? new Http2Request(port, head) : new Http1Request(port, head);
