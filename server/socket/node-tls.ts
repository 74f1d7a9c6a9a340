/**
 * TLS for accepted connections on Node.js and Deno. A `Server` of `node:tls` that does not listen gets the
 * connections one by one. It checks the certificates of clients, which a `TLSSocket` alone does not.
 */

import type { Socket } from "node:net";
import { createServer, type Server, type TLSSocket } from "node:tls";
import type { TlsServer } from "./socket.ts";

interface Acceptor {
  readonly server: Server;
  /** Connections whose TLS handshake is not done, by the address and port of the client. */
  readonly waiting: Map<string, (socket: TLSSocket) => void>;
}

const acceptors = new WeakMap<TlsServer, Acceptor>();

/** Calls `secured` when TLS has started. If it fails, `raw` is closed. */
export function acceptTls(tls: TlsServer, raw: Socket, secured: (socket: TLSSocket) => void): void {
  let acceptor = acceptors.get(tls);
  if (acceptor === undefined) {
    acceptor = createAcceptor(tls);
    acceptors.set(tls, acceptor);
  }
  const { server, waiting } = acceptor;
  const client = remoteOf(raw);
  waiting.set(client, secured);
  raw.once("close", () => {
    if (waiting.get(client) === secured) waiting.delete(client);
  });
  // Otherwise a client that closes the connection during the handshake would keep it open.
  raw.allowHalfOpen = false;
  server.emit("connection", raw);
}

function createAcceptor({ certificate, key, clientCa, needsTls13 }: TlsServer): Acceptor {
  const waiting: Acceptor["waiting"] = new Map();
  const clients =
    clientCa === undefined ? {} : { ca: clientCa, requestCert: true, rejectUnauthorized: true };
  const options = { cert: certificate, key, ...clients, ...tlsVersionsOf(needsTls13) };
  const server = createServer(options, (socket) => {
    const client = remoteOf(socket);
    const secured = waiting.get(client);
    waiting.delete(client);
    socket.allowHalfOpen = true;
    if (secured) secured(socket);
    else socket.destroy();
  });
  server.on("tlsClientError", (_error, socket) => socket.destroy());
  return { server, waiting };
}

export const tlsVersionsOf = (needsTls13 = false): { minVersion?: "TLSv1.3" } =>
  needsTls13 ? { minVersion: "TLSv1.3" } : {};

const remoteOf = ({ remoteAddress, remotePort }: Socket): string =>
  `${remoteAddress} ${remotePort}`;
