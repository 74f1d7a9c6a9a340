/**
 * The certificates for HTTPS requests. All connections of the process use the same ones, which `cmd/program.ts` sets from the
 * command line before the first request.
 */

import type { TlsClient } from "../../server/socket/socket.ts";
import type { Reload } from "../process/reloaded-files.ts";

export type ClientCertificates = Omit<TlsClient, "host">;

let source: Reload<ClientCertificates> = () => ({});

export const clientCertificates: typeof source = (isComplete) => source(isComplete);

export function useCertificates(given: ClientCertificates | typeof source): void {
  source = typeof given === "function" ? given : () => given;
}
