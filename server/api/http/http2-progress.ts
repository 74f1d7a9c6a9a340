/**
 * Tells which streams of an HTTP/2 connection advance, from the frames that are sent. `node:http2` does not tell: it counts a
 * write as waiting until its last byte is sent, which takes minutes on a slow link. No I/O.
 */

import { Buffer } from "node:buffer";

/** RFC 9113 §4.1 and §6.1. */
const headerBytes = 9;
const dataType = 0;

export class Http2Progress {
  readonly #header = Buffer.alloc(headerBytes);
  #headerLength = 0;
  /** Bytes of the current frame that follow its header, and are not sent yet. */
  #left = 0;
  #advanced = new Set<number>();

  /** Takes the output of the connection, in pieces of any size. */
  sent(chunk: Uint8Array): void {
    const header = this.#header;
    let at = this.#left;
    while (at < chunk.byteLength) {
      header[this.#headerLength++] = chunk[at++] ?? 0;
      if (this.#headerLength < headerBytes) continue;
      this.#headerLength = 0;
      if (header[3] === dataType) this.#advanced.add(header.readUInt32BE(5));
      at += header.readUIntBE(0, 3);
    }
    this.#left = at - chunk.byteLength;
  }

  /** The ids of the streams that have sent a part of their body since the last call. */
  take(): ReadonlySet<number> {
    const advanced = this.#advanced;
    this.#advanced = new Set();
    return advanced;
  }
}
