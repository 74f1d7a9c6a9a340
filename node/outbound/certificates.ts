/**
 * The certificates for HTTPS requests. All connections of the process use the same ones, which `cmd/program.ts` sets from the
 * command line before the first request.
 */

import type { TlsClient } from "../../server/socket/socket.ts";

let current: Omit<TlsClient, "host"> = {};

export const clientCertificates = (): Omit<TlsClient, "host"> => current;

export function useCertificates(given: Omit<TlsClient, "host">): void {
  current = given;
}
