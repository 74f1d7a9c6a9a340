/** Sockets on Node.js and Deno, over `node:net` and `node:tls`. */

import type { Buffer } from "node:buffer";
import { connect, createServer, isIP, type AddressInfo, type Socket } from "node:net";
import { connect as connectTls, TLSSocket } from "node:tls";
import { acceptTls, tlsVersionsOf } from "./node-tls.ts";
import type {
  RuntimeSocket,
  SocketAddress,
  SocketEvents,
  SocketListener,
  SocketRuntime,
  TlsClient,
  TlsServer,
} from "./socket.ts";

class NodeSocket implements RuntimeSocket {
  /** Replaced when TLS starts. */
  #socket: Socket;
  #events: SocketEvents | null = null;
  /** The kernel did not accept a write at once. `drained` must follow when it has accepted everything. */
  #isWaiting = false;
  /** The connection is closed: no more events. */
  #isClosed = false;

  constructor(socket: Socket) {
    this.#socket = socket;
  }

  /** Separate from the constructor, because `accept` needs the socket before it can return `events`. */
  attach(events: SocketEvents): void {
    const socket = this.#socket;
    this.#events = events;
    socket.setNoDelay(true);
    socket.on("connect", () => this.#isClosed || events.connected?.());
    this.#read(socket);
  }

  #read(socket: Socket): void {
    this.#socket = socket;
    socket.on("data", this.#received);
    socket.on("end", this.#ended);
    socket.on("error", ({ code }: NodeJS.ErrnoException) => this.#fail(socket, code));
    socket.on("close", this.#closed);
  }

  /** After an error of TLS, Node.js reports no `close` by itself. */
  #fail(socket: Socket, code?: string): void {
    socket.destroy();
    this.#close(code);
  }

  readonly #received = (chunk: Buffer): void => {
    if (!this.#isClosed) this.#events?.data(chunk);
  };

  readonly #ended = (): void => {
    if (!this.#isClosed) this.#events?.ended();
  };

  readonly #closed = (): void => this.#close();

  #close(code?: string): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#events?.closed(code);
  }

  // ------------------------------------------------------------------ TLS

  serveTls(server: TlsServer): void {
    acceptTls(server, this.#release(), (socket) => this.#secured(socket));
  }

  startTls({ host, ca, pair, needsTls13 }: TlsClient): void {
    // Deno resumes the last session with the same server name, and reports the certificate of that session.
    const placeName = this.remote.replaceAll(/\W/g, "-");
    const socket = connectTls({
      socket: this.#release(),
      ...tlsVersionsOf(needsTls13),
      ...(host === null ? { rejectUnauthorized: false, servername: placeName } : { host }),
      ...(host === null || isIP(host) > 0 ? {} : { servername: host }),
      ...(ca === undefined ? {} : { ca }),
      ...(pair === undefined ? {} : { cert: pair.certificate, key: pair.key }),
    });
    socket.on("error", () => this.#fail(socket));
    socket.on("close", this.#closed);
    // Comes only after the certificate was checked.
    socket.on("secureConnect", () => this.#secured(socket));
  }

  /** Stops reading, because the next bytes belong to TLS. Deno would lose them without the pause. */
  #release(): Socket {
    const socket = this.#socket;
    socket.off("data", this.#received);
    socket.off("end", this.#ended);
    socket.pause();
    return socket;
  }

  #secured(socket: TLSSocket): void {
    if (this.#isClosed) {
      socket.destroy();
      return;
    }
    this.#read(socket);
    this.#events?.secured?.();
  }

  get peerCertificate(): Uint8Array | null {
    if (!(this.#socket instanceof TLSSocket)) return null;
    return this.#socket.getPeerX509Certificate()?.raw ?? null;
  }

  // ------------------------------------------------------------------ writing

  write(bytes: Uint8Array): void {
    if (this.#isClosed || !this.#socket.writable) return;
    this.#socket.write(bytes, this.#written);
    if (this.#socket.writableLength > 0) this.#isWaiting = true;
  }

  /**
   * Called when the kernel has accepted one write. The runtime's `drain` event is not enough, because it
   * follows only writes beyond the high-water mark, and smaller writes may wait too.
   */
  readonly #written = (error?: Error | null): void => {
    const socket = this.#socket;
    if (!this.#isWaiting || error || socket.writableLength > 0) return;
    this.#isWaiting = false;
    if (!this.#isClosed && !socket.writableEnded) this.#events?.drained();
  };

  get waitingBytes(): number {
    return this.#socket.writableLength;
  }

  end(): void {
    if (!this.#isClosed) this.#socket.end();
  }

  destroy(): void {
    this.#isClosed = true;
    this.#socket.destroy();
  }

  pause(): void {
    this.#socket.pause();
  }

  resume(): void {
    this.#socket.resume();
  }

  redirect(events: SocketEvents): void {
    this.#events = events;
  }

  get remote(): string {
    return `${this.#socket.remoteAddress ?? "unknown"}:${this.#socket.remotePort ?? 0}`;
  }
}

async function listen(
  { host, port }: SocketAddress,
  accept: (socket: RuntimeSocket) => SocketEvents,
): Promise<SocketListener> {
  const server = createServer({ allowHalfOpen: true }, (accepted) => {
    const socket = new NodeSocket(accepted);
    socket.attach(accept(socket));
  });
  await new Promise<void>((resolve, reject) => {
    server.once("error", reject);
    server.listen({ host, port }, () => {
      server.off("error", reject);
      resolve();
    });
  });
  // If a connection cannot be accepted, because no file descriptor is left, the client has to retry.
  server.on("error", () => {});
  const bound = server.address() as AddressInfo;
  return { host: bound.address, port: bound.port, close: () => void server.close() };
}

export const nodeSockets: SocketRuntime = {
  listen,
  dial({ host, port }, events) {
    const socket = new NodeSocket(connect({ host, port, allowHalfOpen: true }));
    socket.attach(events);
    return socket;
  },
};
