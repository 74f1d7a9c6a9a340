/**
 * Port 0 in the option `http` of a single node. The list of members needs the address before the node listens, so the port is
 * opened and closed first. If another process takes it in between, the start fails as for any port in use.
 */

import { createServer, type AddressInfo } from "node:net";
import { formatAddress, parseAddress } from "../../server/socket/address.ts";
import { portError } from "../config/start-errors.ts";

interface PortOptions {
  readonly single?: boolean;
  readonly http?: string | false;
}

export const asksForFreePort = ({ single, http }: PortOptions): boolean =>
  single === true && String(http).endsWith(":0");

/** Leaves an invalid address to the check of the options. */
export async function withFreePort<T extends PortOptions>(options: T): Promise<T> {
  const given = String(options.http);
  const host = parseAddress(given.replace(/0$/, "1"))?.host;
  if (host === undefined) return options;
  const server = createServer((socket) => socket.destroy());
  await new Promise<void>((resolve, reject) => {
    server.once("error", (error) => reject(portError(error, given, "HTTP")));
    server.listen({ host, port: 0, exclusive: true }, resolve);
  });
  const { port } = server.address() as AddressInfo;
  await new Promise((resolve) => server.close(resolve));
  return { ...options, http: formatAddress({ host, port }) };
}
