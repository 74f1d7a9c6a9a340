/** One HTTP request to an S3 server. `fetch` cannot trust another CA on every runtime, or show the progress of an upload. */

import { Buffer } from "node:buffer";
import { readFile } from "node:fs/promises";
import http, { type Agent, type IncomingHttpHeaders } from "node:http";
import https from "node:https";
import { reloadedCa } from "../../../node/config/client-certificates.ts";
import { runtimeCas } from "../../../node/outbound/runtime-cas.ts";

export interface HttpRequest {
  readonly method: string;
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array;
  readonly agent: Agent;
  /** The request fails if no byte moves for this time. It may take any time in all. */
  readonly silenceMs: number;
}

export interface HttpResponse {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly bytes: Uint8Array;
}

const chunkBytes = 256 << 10;
/** The system takes this many bytes before it has sent them, so they get the time of the slowest rate. */
const bufferedBytesMax = 8 << 20;
const bytesPerMsMin = 50;

/** Servers close idle connections after five seconds or more. */
const keepAlive = { keepAlive: true, timeout: 4_000 };

/** The CA in `caFile` is trusted in addition to the CAs of the runtime. Each call of the result reads that file again. */
export async function agentFor(
  url: string,
  caFile: string | undefined,
  warn: (text: string) => void,
): Promise<() => Agent> {
  const isSecure = url.startsWith("https:");
  let agent: Agent = new (isSecure ? https : http).Agent(keepAlive);
  if (!isSecure || caFile === undefined) return () => agent;
  const own = await readFile(caFile, "utf8").catch(() => "");
  let trusted = "";
  const isUsable = own.includes("-----BEGIN CERTIFICATE-----");
  if (!isUsable)
    warn("AWS_CA_BUNDLE names no readable file with certificates in PEM format; correct it");
  const file = reloadedCa({ path: caFile, from: "AWS_CA_BUNDLE" }, isUsable ? own : "", (text) => {
    if (trusted !== "") warn(text);
  });
  const others = runtimeCas();
  return () => {
    if (file.reload() !== trusted) {
      trusted = file.current;
      agent = new https.Agent({ ...keepAlive, ca: [trusted, ...others] });
    }
    return agent;
  };
}

/** Follows no redirect. Rejects with the error of the runtime, or with a `TimeoutError`. */
export function exchange(options: HttpRequest): Promise<HttpResponse> {
  const { agent, body, method, silenceMs, url } = options;
  const hasBody = method === "PUT" || method === "POST";
  const headers = { ...options.headers, ...(hasBody && { "Content-Length": `${body.length}` }) };
  const request = (url.startsWith("https:") ? https : http).request(url, {
    agent,
    headers,
    method,
  });
  const { promise, resolve, reject } = Promise.withResolvers<HttpResponse>();
  let timer: ReturnType<typeof setTimeout> | undefined;
  let [isOver, isSent] = [false, false];

  const expectProgress = (ms: number): void => {
    clearTimeout(timer);
    if (!isOver) timer = setTimeout(() => reject(new DOMException("", "TimeoutError")), ms);
  };
  const sendFrom = (offset: number): void => {
    if (isOver) return;
    const end = Math.min(body.length, offset + chunkBytes);
    expectProgress(silenceMs + Math.min(end, bufferedBytesMax) / bytesPerMsMin);
    isSent = end === body.length;
    if (isSent) request.end(hasBody ? body.subarray(offset) : undefined);
    else request.write(body.subarray(offset, end), (error) => error ?? sendFrom(end));
  };
  request.on("error", reject).on("response", (response) => {
    const chunks: Uint8Array[] = [];
    expectProgress(silenceMs);
    response.on("error", reject).on("data", (chunk: Uint8Array) => {
      chunks.push(chunk);
      expectProgress(silenceMs);
    });
    response.on("end", () => {
      const { buffer, byteOffset, length } = Buffer.concat(chunks);
      const bytes = new Uint8Array(buffer, byteOffset, length);
      resolve({ status: response.statusCode ?? 0, headers: response.headers, bytes });
      // A server can reject a request before it has read the body.
      if (!isSent) request.destroy();
    });
  });
  sendFrom(0);
  promise.catch(() => request.destroy());
  return promise.finally(() => {
    isOver = true;
    clearTimeout(timer);
  });
}
