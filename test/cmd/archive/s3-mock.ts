/** A server on loopback whose responses a test decides. It stands for S3, STS, and the services that give out roles. */

import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { createServer as createTlsServer } from "node:https";
import type { AddressInfo } from "node:net";
import type { KeyPair } from "../../../server/socket/socket.ts";
import type { Scope } from "../../e2e/scope.ts";

export type Reply = readonly [status: number, body: string | Uint8Array];
export type Received = IncomingMessage & { body: Buffer };
/** Without a reply, the function itself responds, or nothing does. */
export type Responder = (request: Received, response: ServerResponse) => Reply | undefined;

export const error = (status: number, code: string, more = ""): Reply => [
  status,
  `<Error><Code>${code}</Code><Message>hidden-token</Message>${more}</Error>`,
];

export const emptyListing: Reply = [200, "<ListBucketResult></ListBucketResult>"];

export const assumedRole = (action: string, id: string): Reply => [
  200,
  `<${action}Response><${action}Result><Credentials><AccessKeyId>${id}</AccessKeyId>` +
    "<SecretAccessKey>hidden-key</SecretAccessKey><SessionToken>hidden-token</SessionToken>" +
    `<Expiration>2100-01-01T00:00:00Z</Expiration></Credentials></${action}Result></${action}Response>`,
];

/** The access key and the region of the signature, such as `id eu-west-1`. */
export const signerOf = (request: IncomingMessage | undefined): string =>
  /Credential=([^/]+)\/\d+\/([^/]+)/
    .exec(request?.headers.authorization ?? "")
    ?.slice(1)
    .join(" ") ?? "";

export async function startMock(scope: Scope, respond: Responder, pair?: KeyPair) {
  const requests: Received[] = [];
  const server = pair ? createTlsServer({ cert: pair.certificate, key: pair.key }) : createServer();
  server.on("request", (request: IncomingMessage, response: ServerResponse) => {
    const chunks: Buffer[] = [];
    request.on("data", (chunk: Buffer) => chunks.push(chunk));
    request.on("end", () => {
      const received = Object.assign(request, { body: Buffer.concat(chunks) });
      requests.push(received);
      const reply = respond(received, response);
      if (reply) response.writeHead(reply[0], { Connection: "close" }).end(reply[1]);
    });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  scope.onEnd(() => {
    server.closeAllConnections();
    server.close();
  });
  const { port } = server.address() as AddressInfo;
  return { requests, url: `${pair ? "https" : "http"}://127.0.0.1:${port}` };
}

/** A clock on which a pause takes no real time. */
export function instantClock() {
  let nowMs = 0;
  return { nowMs: () => nowMs, sleep: async (ms: number) => void (nowMs += ms) };
}
