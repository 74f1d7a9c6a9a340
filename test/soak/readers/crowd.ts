/** Many clients that send one request, and either read each response at full speed or never read. */

import { connect as connectHttp2 } from "node:http2";
import { Agent, request } from "node:http";
import { connect } from "node:net";

export interface CrowdRequest {
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** With a body, the request is a POST. */
  readonly body?: string | Uint8Array;
}

export interface Crowd {
  /** The number of responses with each status, and of those that were cut off. */
  readonly counts: Map<number | "cut off", number>;
  /** The bytes that were read. */
  bytes: number;
  end(): void;
}

export const httpVersions = ["HTTP/1.1", "HTTP/2"] as const;

export interface CrowdOptions {
  readonly port: number;
  readonly clients: number;
  readonly protocol: (typeof httpVersions)[number];
  readonly isStalled: boolean;
}

/** The buffers of a socket take some megabytes, so a stalled client sends several requests. */
const pipelined = 16;

export function startCrowd(asked: CrowdRequest, options: CrowdOptions): Crowd {
  const { port, clients, protocol, isStalled } = options;
  const { path, headers = {}, body } = asked;
  const method = body === undefined ? "GET" : "POST";
  const agent = new Agent({ keepAlive: true });
  const session = protocol === "HTTP/2" ? connectHttp2(`http://127.0.0.1:${port}`) : null;
  session?.on("error", () => {});
  const closers = [() => agent.destroy(), () => session?.destroy()];
  let isOver = false;
  const end = (): void => {
    isOver = true;
    for (const close of closers) close();
  };
  const crowd: Crowd = { counts: new Map(), bytes: 0, end };
  const count = (what: number | "cut off"): void => {
    if (!isOver) crowd.counts.set(what, (crowd.counts.get(what) ?? 0) + 1);
  };
  const read = (response: NodeJS.ReadableStream, again: () => void): void => {
    response.on("error", () => count("cut off"));
    if (isStalled) return;
    response.on("data", (chunk: Buffer) => (crowd.bytes += chunk.byteLength));
    response.on("close", () => isOver || again());
  };
  const askHttp2 = (): void => {
    if (session === null || session.destroyed) return;
    const stream = session.request({ ":method": method, ":path": path, ...headers });
    stream.on("response", (head) => count(Number(head[":status"])));
    read(stream.end(body), askHttp2);
  };
  const askHttp1 = (): void => {
    const sent = request({ host: "127.0.0.1", port, method, path, headers, agent }, (response) => {
      count(response.statusCode ?? 0);
      read(response, askHttp1);
    });
    sent.on("error", () => count("cut off")).end(body);
  };
  const stallHttp1 = (): void => {
    const fields = {
      host: "localhost",
      "content-length": Buffer.byteLength(body ?? ""),
      ...headers,
    };
    const lines = Object.entries(fields).map(([name, value]) => `${name}: ${value}\r\n`);
    const head = `${method} ${path} HTTP/1.1\r\n${lines.join("")}\r\n`;
    const whole = Buffer.concat([Buffer.from(head), Buffer.from(body ?? "")]);
    const socket = connect(port, "127.0.0.1").on("error", () => count("cut off"));
    socket.pause().write(Buffer.concat(Array.from({ length: pipelined }, () => whole)));
    closers.push(() => socket.destroy());
  };
  const start = session === null ? (isStalled ? stallHttp1 : askHttp1) : askHttp2;
  for (let client = 0; client < clients; client++) start();
  return crowd;
}
