/** Sends a request of a transcript, and writes its answer in a short form that loses nothing of meaning. */

import { type Agent, type IncomingMessage, request, STATUS_CODES } from "node:http";
import { inTime } from "../e2e/wait.ts";

export interface RecordedRequest {
  readonly method: string;
  readonly target: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Buffer | null;
  /** An endless answer is read up to this text. Without it, only the headers are read. */
  readonly upTo?: string | undefined;
}

const answerMs = 10_000;

/** These say how an answer is transported. */
const ignoredHeaders = /^(?:date|connection|keep-alive|transfer-encoding|content-length)$/;

const shortHeaders: Readonly<Record<string, string>> = {
  "content-type: application/json": "json",
  "content-type: application/problem+json": "problem",
  "cache-control: no-store": "no-store",
  "cache-control: no-cache": "no-cache",
  "x-content-type-options: nosniff": "nosniff",
  "cross-origin-resource-policy: same-origin": "same-origin",
  "content-security-policy: default-src 'none'; sandbox": "sandbox",
  "x-kv-level: linearizable": "linearizable",
  "access-control-expose-headers: ETag, X-KV-Revision, X-KV-Revisions, X-KV-Create-Revision, X-KV-Level, X-KV-Age, X-KV-Min-Revision, X-KV-Cluster, X-KV-Keyspace, X-KV-Shard, X-KV-Shards, X-KV-Outcome, X-KV-Timed-Keys, X-KV-Jobs-Max, X-TTL, X-Expires-At, X-Lease, Location, Retry-After, KV-Keep, Producer-Epoch, Producer-Seq, Stream-Closed, Stream-Expires-At, Stream-TTL, Producer-Expected-Seq, Producer-Received-Seq, Stream-Cursor, Stream-Next-Offset, Stream-SSE-Data-Encoding, Stream-Up-To-Date":
    "exposed",
};
/** Nearly every error has these headers. The short form of an error implies them. */
const problemHeaders = ["no-store", "problem", "nosniff"];
/** RFC 9110 has renamed these. */
const titles: Readonly<Record<number, string | undefined>> = {
  ...STATUS_CODES,
  413: "Content Too Large",
  422: "Unprocessable Content",
};

function headersOf({ headers }: IncomingMessage, method: string): string[] {
  // HEAD is the way to ask for the length of a value.
  const isOfValue = method === "HEAD" && headers["content-security-policy"]?.includes("sandbox");
  return Object.keys(headers)
    .filter((name) => !ignoredHeaders.test(name) || (isOfValue && name === "content-length"))
    .sort()
    .map((name) => `${name}: ${String(headers[name])}`)
    .map((header) => shortHeaders[header] ?? header);
}

function bodyText(body: Buffer): string {
  const text = body.toString();
  if (/[\0-\x08\ufffd]/.test(text)) return `hex:${body.toString("hex")}`;
  return text.replaceAll("\n", "⏎");
}

/** `STATUS CODE (FIELD) OUTCOME: DETAIL`, if the error has the usual headers and members. */
function problemText(status: number, headers: string[], body: string): string | null {
  if (body === "" || !problemHeaders.every((header) => headers.includes(header))) return null;
  const { type, title, status: named, code, detail, field, outcome, ...more } = JSON.parse(body);
  if (type !== "about:blank" || title !== titles[status] || named !== status) return null;
  const others = headers.filter((header) => !problemHeaders.includes(header));
  return [
    `${status} ${code}`,
    field === undefined ? "" : ` (${field})`,
    outcome === undefined ? "" : ` ${outcome}`,
    `: ${detail}`,
    Object.keys(more).length === 0 ? "" : ` ${JSON.stringify(more)}`,
    others.length === 0 ? "" : ` [${others.join(" | ")}]`,
  ].join("");
}

async function bodyOf(incoming: IncomingMessage, upTo: string | undefined): Promise<Buffer> {
  const isEndless = incoming.headers["x-accel-buffering"] === "no";
  let body = Buffer.alloc(0);
  if (isEndless && upTo === undefined) {
    incoming.destroy();
    return body;
  }
  for await (const chunk of incoming) {
    body = Buffer.concat([body, chunk]);
    const at = isEndless && upTo !== undefined ? body.indexOf(upTo) : -1;
    if (at >= 0) return body.subarray(0, at + Buffer.byteLength(upTo ?? ""));
  }
  return body;
}

export async function answerText(
  { method, target, headers, body, upTo }: RecordedRequest,
  to: { readonly port: number; readonly agent: Agent },
): Promise<string> {
  const length = body === null ? {} : { "content-length": body.length };
  // A request that declares a length sends no body, so its connection cannot be used again.
  const agent = "content-length" in headers ? false : to.agent;
  const options = { host: "127.0.0.1", port: to.port, agent, method, path: target };
  const exchange = async (): Promise<string> => {
    const incoming = await new Promise<IncomingMessage>((resolve, reject) => {
      const outgoing = request({ ...options, headers: { ...length, ...headers } }, resolve);
      outgoing.on("error", reject).end(body ?? undefined);
    });
    const status = incoming.statusCode ?? 0;
    const shown = headersOf(incoming, method);
    const received = await bodyOf(incoming, upTo);
    // The console and a backup have tests of their own.
    if (/html|sqlite/.test(incoming.headers["content-type"] ?? "")) {
      return `${status} ${incoming.headers["content-type"]}, ${received.length > 0 ? "a" : "no"} body`;
    }
    const text = bodyText(received);
    return problemText(status, shown, text) ?? `${status} [${shown.join(" | ")}] ${text}`.trimEnd();
  };
  return inTime(`the answer to ${method} ${target}`, answerMs, exchange());
}
