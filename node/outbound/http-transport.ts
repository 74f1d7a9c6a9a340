/**
 * `fetch` over `node:http` and `node:https`, for the client. The runtimes' own `fetch` removes the keys `.` and `..` from
 * URLs, disconnects after a few minutes without an answer, and does not say whether a request was sent.
 */

import type * as http from "node:http";
import type * as https from "node:https";
import { createRequire } from "node:module";
import type { FetchInit } from "../../client/client.ts";
import { clientCertificates, type ClientCertificates } from "./certificates.ts";
import { addressOfUrl } from "../../client/sockets/origin.ts";

/** The modules are slow to load, so the first request loads the one that it needs. */
const load = createRequire(import.meta.url);
const plainModule = () => load("node:http") as typeof http;
const secureModule = () => load("node:https") as typeof https;

/** Without it, a node takes a list for a page of an export of 1.4.0. The command of 2.0.0 sends `kv`. */
export const userAgent = "kv/3";

export class HttpTransport {
  /** Created for the first HTTP request. Idle connections of an agent do not keep the process alive. */
  #agent: http.Agent | null = null;
  /** The last agent has the newest certificates. The others may still have requests in flight. */
  readonly #secureAgents: { readonly agent: https.Agent; readonly uses: ClientCertificates }[] = [];
  readonly #certificates: () => ClientCertificates;

  constructor(certificates: () => ClientCertificates = clientCertificates) {
    this.#certificates = certificates;
  }

  readonly fetch = (url: string, init: FetchInit): Promise<Response> =>
    new Promise((resolve, reject) => {
      const { host, port, isSecure } = addressOfUrl(url);
      const { method = "GET", headers, body, signal, connectMs } = init;
      const hasLength = method === "PUT" || method === "POST";
      const request = (isSecure ? secureModule() : plainModule()).request({
        agent: isSecure ? this.#secured() : this.#plain(),
        host,
        port,
        method,
        // The URL parser would remove dot segments. Its `origin` may differ from the text, as with a default port.
        path: url.replace(/^https?:\/\/[^/]*/, ""),
        headers: {
          "User-Agent": userAgent,
          ...(hasLength ? { "Content-Length": lengthOf(body) } : {}),
          ...(headers as Record<string, string>),
        },
        ...(signal ? { signal } : {}),
      });
      let isConnected = false;
      const connectTimer =
        connectMs === undefined
          ? undefined
          : setTimeout(() => {
              if (!isConnected) request.destroy(new Error("connection timed out"));
            }, connectMs);
      const connected = (): void => {
        isConnected = true;
        clearTimeout(connectTimer);
      };
      request.on("socket", (socket) => {
        // A connection that was kept from an earlier request is ready.
        // Over TLS, nothing is sent before the certificate of the node was checked.
        if (socket.connecting) socket.once(isSecure ? "secureConnect" : "connect", connected);
        else connected();
      });
      request.on("error", (error) => {
        clearTimeout(connectTimer);
        const isSent = isConnected && !unsentCodes.has(codeOf(error) ?? "");
        reject(isSent ? error : new UnsentError(error));
      });
      request.on("response", (answer) => {
        try {
          resolve(responseOf(answer));
        } catch (error) {
          answer.destroy();
          reject(error);
        }
      });
      request.end(body);
    });

  /** Closes the idle connections. Later requests open new ones. */
  close(): void {
    this.#agent?.destroy();
    for (const { agent } of this.#secureAgents) agent.destroy();
  }

  #plain(): http.Agent {
    this.#agent ??= new (plainModule().Agent)({ keepAlive: true });
    return this.#agent;
  }

  #secured(): https.Agent {
    const uses = this.#certificates();
    const { ca, pair } = uses;
    const last = this.#secureAgents.at(-1);
    if (last !== undefined && last.uses.ca === ca && last.uses.pair === pair) return last.agent;
    const agent = new (secureModule().Agent)({ keepAlive: true, ...tlsOptionsOf(uses) });
    this.#secureAgents.push({ agent, uses });
    return agent;
  }
}

export const tlsOptionsOf = ({ ca, pair }: ClientCertificates): https.AgentOptions => ({
  ...(ca === undefined ? {} : { ca }),
  ...(pair === undefined ? {} : { cert: pair.certificate, key: pair.key }),
});

/** The request certainly did not reach a node. */
class UnsentError extends Error {
  readonly sent = false;
  readonly code: string | undefined;

  constructor(cause: Error) {
    super(cause.message, { cause });
    const code = codeOf(cause);
    this.code = certificateProblems.get(code ?? "") ?? code;
  }
}

const unknownCa =
  "its certificate is of an unknown CA; name the CA with --ca-file, or on a standby in KV_CA_FILE";

/** With this alert, a node ends the handshake if the client shows no certificate. It has read no request then. */
const certificateRequired = [
  "ERR_SSL_TLSV1_ALERT_CERTIFICATE_REQUIRED",
  "ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED",
];

/** Advice for each error code with which a certificate is rejected. */
const certificateProblems: ReadonlyMap<string, string> = new Map<string, string>([
  ["DEPTH_ZERO_SELF_SIGNED_CERT", unknownCa],
  ["SELF_SIGNED_CERT_IN_CHAIN", unknownCa],
  ["UNABLE_TO_GET_ISSUER_CERT", unknownCa],
  ["UNABLE_TO_GET_ISSUER_CERT_LOCALLY", unknownCa],
  // Deno has this code for an expired certificate too.
  [
    "UNABLE_TO_VERIFY_LEAF_SIGNATURE",
    "its certificate is of an unknown CA, or has expired; name the CA with --ca-file, or on a standby in KV_CA_FILE",
  ],
  ["CERT_HAS_EXPIRED", "its certificate has expired; renew it on the node"],
  ["ERR_TLS_CERT_ALTNAME_INVALID", "its certificate is for other names; use one of them"],
  ...["EPROTO", "ERR_SSL_WRONG_VERSION_NUMBER", "ERR_SSL_PACKET_LENGTH_TOO_LONG"].map(
    (code) => [code, `${code}: if it does not use HTTPS, begin its address with http://`] as const,
  ),
  ...certificateRequired.map(
    (code) =>
      [
        code,
        "it admits only clients with a certificate; name yours with --cert, or on a standby in KV_CERT",
      ] as const,
  ),
]);

/** Some runtimes report a connection before it exists. These errors are certain all the same. */
const unsentCodes: ReadonlySet<string> = new Set([
  "ECONNREFUSED",
  "ENOTFOUND",
  "EAI_AGAIN",
  "EHOSTUNREACH",
  "ENETUNREACH",
  "EADDRNOTAVAIL",
  ...certificateRequired,
]);

function codeOf(error: Error): string | undefined {
  // A name with several addresses fails with one error for each of them.
  const first: unknown = error instanceof AggregateError ? error.errors[0] : undefined;
  const code =
    (error as { code?: unknown }).code ?? (first as { code?: unknown } | undefined)?.code;
  return typeof code === "string" ? code : undefined;
}

const lengthOf = (body: FetchInit["body"]): number =>
  typeof body === "string" ? Buffer.byteLength(body) : ((body as Uint8Array | null)?.length ?? 0);

function responseOf(answer: http.IncomingMessage): Response {
  const { statusCode: status = 0 } = answer;
  const headers = new Headers();
  for (const [name, value] of Object.entries(answer.headers)) {
    if (value !== undefined) headers.set(name, [value].flat().join(", "));
  }
  const isEmpty = status === 204 || status === 304;
  if (isEmpty) answer.resume();
  return new Response(isEmpty ? null : bodyOf(answer), { status, headers });
}

function bodyOf(answer: http.IncomingMessage): ReadableStream<Uint8Array> {
  const chunks = answer[Symbol.asyncIterator]() as AsyncIterator<Uint8Array>;
  return new ReadableStream({
    async pull(controller) {
      const { done, value } = await chunks.next();
      if (done !== true) controller.enqueue(value);
      else if (answer.complete) controller.close();
      else controller.error(new Error("the answer is incomplete"));
    },
    cancel() {
      answer.destroy();
    },
  });
}
