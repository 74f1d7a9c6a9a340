/** `--ca-file`, `--cert` and `--cert-key`: the certificates of commands that talk to a running cluster. */

import { X509Certificate } from "node:crypto";
import { isPair } from "../../server/socket/certificates/certificate.ts";
import type { KeyPair, TlsClient } from "../../server/socket/socket.ts";
import { variableOf } from "./flag.ts";
import { UsageError } from "../process/exit.ts";
import { readGivenFile, readPrivateFile } from "../process/private-file.ts";
import { ReloadedFiles, requireWholePem, type Reload } from "../process/reloaded-files.ts";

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

type Warn = (text: string) => void;

/**
 * Reads the files that the flags name, or else the environment. Throws a `UsageError` if one cannot be used.
 * Each call of the result reads the files again.
 */
export function readClientCertificates(
  flag: (name: CertificateFlag) => string | undefined,
  warn: Warn,
): Reload<Omit<TlsClient, "host">> {
  const named = (name: CertificateFlag): { path: string; from: string } | null => {
    const variable = variableOf(name);
    const [given, set] = [flag(name), process.env[variable]];
    if (given !== undefined) return { path: given, from: `--${name}` };
    return set === undefined || set === "" ? null : { path: set, from: variable };
  };
  const [ca, certificate, key] = [named("ca-file"), named("cert"), named("cert-key")];
  if (key !== null && certificate === null) throw new UsageError(`${key.from} needs --cert too`);
  const caFile = ca && reloadedCa(ca, readGivenFile(ca.path, ca.from), warn);
  const pair = certificate && reloadedPair(certificate, key ?? certificate, warn);
  return (isComplete) => ({
    ...(caFile && { ca: caFile.reload(isComplete) }),
    ...(pair && { pair: pair(isComplete) }),
  });
}

interface NamedFile {
  readonly path: string;
  readonly from: string;
}

export const reloadedCa = ({ path, from }: NamedFile, first: string, warn: Warn) =>
  new ReloadedFiles(first, {
    subject: "the CA",
    read: () => readGivenFile(path, from),
    check: (next) => requireWholePem(next, from),
    warn,
  });

function reloadedPair(certificate: NamedFile, key: NamedFile, warn: Warn): Reload<KeyPair> {
  const read = (warnOfReaders: Warn = () => {}): KeyPair => ({
    certificate: readGivenFile(certificate.path, certificate.from),
    key: readPrivateFile(key.path, { from: key.from, warn: warnOfReaders }),
  });
  const expired = `${certificate.from}: the certificate in ${certificate.path} has expired; renew it`;
  const first = read(warn);
  let warnAtMs = checkPair(first, certificate, key);
  const check = (next: KeyPair): void => {
    requireWholePem(next.certificate, certificate.from);
    const expiresMs = checkPair(next, certificate, key);
    if (expiresMs <= Date.now()) throw new UsageError(expired);
    warnAtMs = expiresMs;
  };
  const files = new ReloadedFiles(first, { subject: "the certificate", read, check, warn });
  return (isComplete) => {
    const pair = files.reload(isComplete);
    // A node may close the connection of such a client without a reason.
    if (warnAtMs <= Date.now()) {
      warnAtMs = Infinity;
      warn(expired);
    }
    return pair;
  };
}

/** Returns when the certificate expires. Throws a `UsageError` if TLS cannot use the pair. */
function checkPair(pair: KeyPair, certificate: NamedFile, key: NamedFile): number {
  try {
    if (isPair(pair)) return Date.parse(new X509Certificate(pair.certificate).validTo);
  } catch {
    throw new UsageError(
      `${certificate.from} needs a certificate and its private key without a password, in PEM format`,
    );
  }
  throw new UsageError(`${key.from}: ${key.path} is not the key of the certificate`);
}
