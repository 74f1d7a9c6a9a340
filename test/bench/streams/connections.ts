/** Writers and readers of streams on bare sockets, so that the load takes little processor time from the servers. */

import { once } from "node:events";
import { connect, type Socket } from "node:net";

const headOf = (method: string, path: string): string =>
  `${method} ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: text/plain\r\n`;

const socketTo = (port: number): Socket =>
  connect({ port, host: "127.0.0.1", noDelay: true }).setEncoding("latin1");

/** Has one append in flight. Its response has no body. */
export class StreamWriter {
  readonly #socket: Socket;
  readonly #head: string;
  #waiting = Promise.withResolvers<void>();

  constructor(port: number, path: string) {
    this.#head = headOf("POST", path);
    this.#socket = socketTo(port).on("data", (text: string) => {
      if (text.startsWith("HTTP/1.1 204")) this.#waiting.resolve();
      else this.#waiting.reject(new Error(text));
    });
  }

  append(text: string): Promise<void> {
    this.#waiting = Promise.withResolvers();
    this.#socket.write(`${this.#head}Content-Length: ${text.length}\r\n\r\n${text}`);
    return this.#waiting.promise;
  }

  close(): void {
    this.#socket.destroy();
  }
}

/** Readers that follow one stream with server-sent events. */
export class Audience {
  readonly #sockets: Socket[] = [];
  #expected = { text: "", missing: 0, done: (): void => {} };

  /** The readers take the ports in turn. */
  static async open(ports: readonly number[], path: string, count: number): Promise<Audience> {
    const audience = new Audience();
    // More connections at once would overflow the queue of the listener.
    for (let first = 0; first < count; first += 100) {
      const joining = Array.from({ length: Math.min(100, count - first) }, (_, at) =>
        audience.#add(ports[at % ports.length] ?? 0, path),
      );
      await Promise.all(joining);
    }
    return audience;
  }

  async #add(port: number, path: string): Promise<void> {
    let heard: unknown = null;
    const socket = socketTo(port).on("data", (text: string) => {
      const expected = this.#expected;
      if (heard === expected || !text.includes(expected.text)) return;
      heard = expected;
      if (--expected.missing === 0) expected.done();
    });
    socket.write(`${headOf("GET", `${path}?offset=now&live=sse`)}\r\n`);
    this.#sockets.push(socket);
    const head = String(await once(socket, "data"));
    if (!head.startsWith("HTTP/1.1 200")) throw new Error(head);
  }

  /** Resolves when all readers have got the text. */
  hear(text: string): Promise<void> {
    const missing = this.#sockets.length;
    return new Promise((done) => (this.#expected = { text, missing, done }));
  }

  close(): void {
    for (const socket of this.#sockets) socket.destroy();
  }
}
