/** `--ca-file`, `--cert` and `--cert-key`: the certificates of commands that talk to a running cluster. */

import { isPair } from "../../server/socket/certificates/certificate.ts";
import type { KeyPair, TlsClient } from "../../server/socket/socket.ts";
import { variableOf } from "./flag.ts";
import { UsageError } from "../process/exit.ts";
import { readGivenFile, readPrivateFile } from "../process/private-file.ts";
import { printStderr } from "../process/output.ts";

export const certificateFlags = {
  "ca-file": { value: "FILE", help: "Trust the nodes' certificates of this CA (or KV_CA_FILE)" },
  cert: {
    value: "FILE",
    help: "Certificate for nodes that ask for one, with its key (or KV_CERT)",
  },
  "cert-key": {
    value: "FILE",
    help: "Private key, if it is not in the file of --cert (or KV_CERT_KEY)",
  },
} as const;

export type CertificateFlag = keyof typeof certificateFlags;

/** Reads the files that the flags name, or else the environment. Throws a `UsageError` if one cannot be used. */
export function readClientCertificates(
  flag: (name: CertificateFlag) => string | undefined,
): Omit<TlsClient, "host"> {
  const named = (name: CertificateFlag): { path: string; from: string } | null => {
    const variable = variableOf(name);
    const [given, set] = [flag(name), process.env[variable]];
    if (given !== undefined) return { path: given, from: `--${name}` };
    return set === undefined || set === "" ? null : { path: set, from: variable };
  };
  const [ca, certificate, key] = [named("ca-file"), named("cert"), named("cert-key")];
  if (key !== null && certificate === null) throw new UsageError(`${key.from} needs --cert too`);
  return {
    ...(ca === null ? {} : { ca: readGivenFile(ca.path, ca.from) }),
    ...(certificate === null ? {} : { pair: readPair(certificate, key ?? certificate) }),
  };
}

interface NamedFile {
  readonly path: string;
  readonly from: string;
}

function readPair(certificate: NamedFile, key: NamedFile): KeyPair {
  const warn = (text: string): void => printStderr(`kv: ${text}`);
  const pair = {
    certificate: readGivenFile(certificate.path, certificate.from),
    key: readPrivateFile(key.path, { from: key.from, warn }),
  };
  try {
    if (isPair(pair)) return pair;
  } catch {
    throw new UsageError(
      `${certificate.from} needs a certificate and its private key without a password, in PEM format`,
    );
  }
  throw new UsageError(`${key.from}: ${key.path} is not the key of the certificate`);
}
