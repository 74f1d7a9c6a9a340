/**
 * The certificates for HTTPS requests. All connections of the process use the same ones, which `cmd/program.ts` sets from the
 * command line before the first request.
 */

import type { TlsClient } from "../../server/socket/socket.ts";
import type { Reload } from "../process/reloaded-files.ts";

export type ClientCertificates = Omit<TlsClient, "host">;

const unset: Reload<ClientCertificates> = () => ({});
let source = unset;

/** False in a program that embeds a node. */
export const areCertificatesSet = (): boolean => source !== unset;

export const clientCertificates: typeof source = (isComplete) => source(isComplete);

export function useCertificates(given: ClientCertificates | typeof source): void {
  source = typeof given === "function" ? given : () => given;
}
