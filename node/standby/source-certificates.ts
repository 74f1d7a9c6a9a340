/**
 * The certificates with which a standby connects to its source. A program that embeds a standby may have set `KV_CA_FILE` and
 * `KV_CERT` for another cluster. So there, the CAs of the runtime stay trusted, and an unusable file causes only a warning.
 */

import { readClientCertificates } from "../config/client-certificates.ts";
import {
  areCertificatesSet,
  clientCertificates,
  type ClientCertificates,
} from "../outbound/certificates.ts";
import { runtimeCas } from "../outbound/runtime-cas.ts";
import { UsageError } from "../process/exit.ts";

/** No file is read before the first request over HTTPS. */
export function sourceCertificates(warn: (text: string) => void): () => ClientCertificates {
  if (areCertificatesSet()) return clientCertificates;
  let files: (() => ClientCertificates) | null = null;
  let others: string | null = null;
  let warned = "";
  return () => {
    try {
      files ??= readClientCertificates(() => undefined, warn);
    } catch (error) {
      if (!(error instanceof UsageError)) throw error;
      if (error.message !== warned) warn(error.message);
      warned = error.message;
      return {};
    }
    const found = files();
    if (found.ca === undefined) return found;
    others ??= runtimeCas().join("\n");
    return { ...found, ca: `${others}\n${found.ca}` };
  };
}
