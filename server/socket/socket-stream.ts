/** A connection as a stream of Node.js, for modules of the runtime that need one. */

import { Buffer } from "node:buffer";
import { Duplex } from "node:stream";
import type { StreamSocket } from "./socket.ts";

/** The owner of the socket passes its events on: `received`, `drained` and `ended`. */
export class SocketStream extends Duplex {
  readonly #socket: StreamSocket;
  readonly #sent: (chunk: Buffer) => void;
  /** Continues the writer when the kernel has accepted everything that was written. */
  #written: (() => void) | null = null;
  #isPaused = false;

  /** `sent` sees everything that is written. */
  constructor(socket: StreamSocket, sent: (chunk: Buffer) => void) {
    super();
    this.#sent = sent;
    this.#socket = socket;
  }

  received(chunk: Buffer): void {
    if (this.push(chunk) || this.#isPaused) return;
    this.#isPaused = true;
    this.#socket.pause();
  }

  drained(): void {
    const written = this.#written;
    this.#written = null;
    written?.();
  }

  ended(): void {
    this.push(null);
  }

  override _read(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    this.#socket.resume();
  }

  override _write(chunk: Buffer, _encoding: string, written: () => void): void {
    this.#sent(chunk);
    this.#socket.write(chunk);
    if (this.#socket.waitingBytes === 0) written();
    else this.#written = written;
  }

  override _writev(writes: { chunk: Buffer }[], written: () => void): void {
    this._write(Buffer.concat(writes.map(({ chunk }) => chunk)), "", written);
  }

  override _final(done: () => void): void {
    this.#socket.end();
    done();
  }

  override _destroy(_error: Error | null, done: () => void): void {
    this.#socket.destroy();
    done();
  }
}
