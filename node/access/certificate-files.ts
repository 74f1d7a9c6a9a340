/**
 * The certificate of the HTTP port. Its files are read again when they change, so that a renewed certificate needs no
 * restart. New connections use the new one, and open connections go on with the old one. If the new files cannot be
 * used, the old certificate stays in use, and the log says why.
 */

import { X509Certificate } from "node:crypto";
import { createSecureContext } from "node:tls";
import { isPair } from "../../server/socket/certificates/certificate.ts";
import type { Clock, Timer } from "../../server/ports.ts";
import type { TlsServer } from "../../server/socket/socket.ts";
import type { TlsFiles } from "../config/node-config.ts";
import { UsageError } from "../process/exit.ts";
import type { Log } from "../process/log.ts";
import { readGivenFile, readPrivateFile } from "../process/private-file.ts";
import { ReloadedFiles, requireWholePem } from "../process/reloaded-files.ts";

/** Time between two looks at the files. */
const lookMs = 10_000;
const dayMs = 86_400_000;
/** The log warns once a day when the certificate expires in less than this time. */
const warnDays = 21;

export interface CertificateFilesOptions {
  readonly files: TlsFiles;
  readonly clock: Clock;
  readonly log: Pick<Log, "info" | "warn" | "error">;
}

export class CertificateFiles {
  readonly #options: CertificateFilesOptions;
  readonly #timers: readonly Timer[];
  readonly #files: ReloadedFiles<TlsServer>;
  #expiresMs: number;

  /** Throws a `UsageError` if the files cannot be used. */
  constructor(options: CertificateFilesOptions) {
    const { clock } = options;
    this.#options = options;
    const current = this.#read((text) => options.log.warn(text));
    this.#files = new ReloadedFiles(current, {
      subject: "the TLS certificate",
      read: () => this.#read(() => {}),
      check(next) {
        if (checked(next) <= clock.wallMs())
          throw new UsageError("the new certificate has expired");
        requireWholePem(next.certificate, "--tls-cert");
        if (next.clientCa !== undefined) requireWholePem(next.clientCa, "--tls-client-ca");
      },
      warn: (text) => options.log.error(text),
    });
    this.#expiresMs = checked(current);
    this.#timers = [
      clock.every(lookMs, () => this.#look()),
      clock.every(dayMs, () => this.#warnOfEnd()),
    ];
    this.#warnOfEnd();
  }

  /** For new connections. */
  get current(): TlsServer {
    return this.#files.current;
  }

  /** Time until the certificate expires; negative after that. */
  get remainingMs(): number {
    return this.#expiresMs - this.#options.clock.wallMs();
  }

  /** Whether the files have changed, and cannot be used. */
  get hasFailed(): boolean {
    return this.#files.hasFailed;
  }

  /** Reads the files now. Call it when both are in place: it says at once if they do not fit. */
  reload(): void {
    this.#look(true);
  }

  stop(): void {
    for (const timer of this.#timers) timer.cancel();
  }

  #look(isComplete = false): void {
    const before = this.current;
    if (this.#files.reload(isComplete) === before) return;
    this.#expiresMs = checked(this.current);
    this.#options.log.info(`new TLS certificate, valid until ${dateOf(this.#expiresMs)}`);
    this.#warnOfEnd();
  }

  #read(warn: (text: string) => void): TlsServer {
    const { files } = this.#options;
    const key = readPrivateFile(files.key, { from: "--tls-key", warn });
    const certificate = readGivenFile(files.certificate, "--tls-cert");
    if (files.clientCa === null) return { certificate, key };
    return { certificate, key, clientCa: readGivenFile(files.clientCa, "--tls-client-ca") };
  }

  #warnOfEnd(): void {
    const days = this.remainingMs / dayMs;
    if (days > warnDays) return;
    const end = dateOf(this.#expiresMs);
    const what = days <= 0 ? `has expired at ${end}, and clients refuse it` : `expires at ${end}`;
    this.#options.log.warn(`the TLS certificate ${what}; renew it (kv cert node)`);
  }
}

const dateOf = (ms: number): string => new Date(ms).toISOString().replace(/\.\d+/, "");

/** Returns when the certificate expires. Throws a `UsageError` if TLS cannot use the files. */
function checked(tls: TlsServer): number {
  const { certificate, key, clientCa } = tls;
  const parse = <T>(what: string, read: () => T): T => {
    try {
      return read();
    } catch {
      throw new UsageError(`${what}, in PEM format`);
    }
  };
  const first = parse("--tls-cert is not a certificate", () => new X509Certificate(certificate));
  const fits = parse("--tls-key is not a private key without a password", () => isPair(tls));
  if (!fits) throw new UsageError("--tls-key does not belong to the certificate of --tls-cert");
  if (clientCa !== undefined)
    parse("--tls-client-ca is not a certificate", () => new X509Certificate(clientCa));
  parse("--tls-cert cannot be used for TLS; check the certificates of its chain", () =>
    createSecureContext({ cert: certificate, key, ca: clientCa }),
  );
  return Date.parse(first.validTo);
}
