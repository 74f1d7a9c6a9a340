/** An HTTP server whose test writes each byte of the answers, and sees each connection. */

import { createServer, type AddressInfo, type Socket } from "node:net";

export interface ServedRequest {
  /** The number of the connection, from 1 on. */
  readonly connection: number;
  /** Such as `PUT /v1/kv/a`. */
  readonly line: string;
  readonly headers: ReadonlyMap<string, string>;
  readonly body: string;
  readonly socket: Socket;
}

/** The bytes of an answer, one character each. Null sends nothing. */
export type RawAnswer = string | null;

export class RawServer {
  readonly requests: ServedRequest[] = [];
  connections = 0;
  /** How often bytes have arrived. */
  reads = 0;
  readonly #sockets = new Set<Socket>();
  readonly #answer: (request: ServedRequest, nth: number) => RawAnswer;
  readonly #server = createServer((socket) => this.#serve(socket));

  constructor(answer: (request: ServedRequest, nth: number) => RawAnswer) {
    this.#answer = answer;
  }

  get lines(): string[] {
    return this.requests.map(({ line }) => line);
  }

  /** Resolves to the address. */
  async listen(port = 0): Promise<string> {
    this.#server.listen(port, "127.0.0.1");
    await new Promise((resolve) => this.#server.once("listening", resolve));
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  async close(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    for (const socket of this.#sockets) socket.destroy();
    await closed;
  }

  #serve(socket: Socket): void {
    const connection = ++this.connections;
    this.#sockets.add(socket);
    socket.on("close", () => this.#sockets.delete(socket));
    socket.on("error", () => {});
    let received = "";
    socket.on("data", (bytes) => {
      this.reads++;
      received += bytes.toString("latin1");
      for (;;) {
        const end = received.indexOf("\r\n\r\n");
        if (end === -1) return;
        const [first = "", ...fields] = received.slice(0, end).split("\r\n");
        const headers = new Map(
          fields.map((field) => {
            const colon = field.indexOf(":");
            return [field.slice(0, colon).toLowerCase(), field.slice(colon + 1).trim()];
          }),
        );
        const bodyEnd = end + 4 + Number(headers.get("content-length") ?? 0);
        if (received.length < bodyEnd) return;
        const body = received.slice(end + 4, bodyEnd);
        received = received.slice(bodyEnd);
        const line = first.replace(/ HTTP\/1\.1$/, "");
        const request = { connection, line, headers, body, socket };
        this.requests.push(request);
        const answer = this.#answer(request, this.requests.length);
        if (answer !== null) socket.write(answer, "latin1");
      }
    });
  }
}

/** Closes the connection instead of an answer. */
export function lost({ socket }: ServedRequest): null {
  socket.destroy();
  return null;
}

/** An answer with a length. `fields` are further header lines, each with its line end. */
export const rawAnswer = (status: number, body: string, fields = ""): string =>
  `HTTP/1.1 ${status} Some Text\r\n${fields}Content-Length: ${body.length}\r\n\r\n${body}`;

export const rawEntry = (value: string, revision = 7): string =>
  rawAnswer(200, value, `X-KV-Revision: ${revision}\r\n`);

export const rawProblem = (status: number, code: string, more: object = {}): string =>
  rawAnswer(
    status,
    JSON.stringify({ status, code, ...more }),
    "Content-Type: application/problem+json\r\n",
  );
