/**
 * The certificate of the HTTP port. Its files are read again when they change, so that a renewed certificate needs no
 * restart. New connections use the new one, and open connections go on with the old one. If the new files cannot be
 * used, the old certificate stays in use, and the log says why.
 */

import { X509Certificate } from "node:crypto";
import { createSecureContext } from "node:tls";
import { isPair } from "../../server/socket/certificates/certificate.ts";
import {
  certificateWarningOf,
  instantText,
  type Validity,
} from "../../server/domains/keyspaces/health/upkeep-findings.ts";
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

export interface CertificateFilesOptions {
  readonly files: TlsFiles;
  readonly clock: Clock;
  readonly log: Pick<Log, "info" | "warn" | "error">;
}

export class CertificateFiles {
  readonly #options: CertificateFilesOptions;
  readonly #timers: readonly Timer[];
  readonly #files: ReloadedFiles<TlsServer>;
  #validity: Validity;
  #hasWarned = false;

  /** Throws a `UsageError` if the files cannot be used. */
  constructor(options: CertificateFilesOptions) {
    const { clock } = options;
    this.#options = options;
    const current = this.#read((text) => options.log.warn(text));
    this.#files = new ReloadedFiles(current, {
      subject: "the TLS certificate",
      read: () => this.#read(() => {}),
      check(next) {
        if (checked(next).untilMs <= clock.wallMs())
          throw new UsageError("the new certificate has expired");
        requireWholePem(next.certificate, "--tls-cert");
        if (next.clientCa !== undefined) requireWholePem(next.clientCa, "--tls-client-ca");
      },
      warn: (text) => options.log.error(text),
    });
    this.#validity = checked(current);
    this.#timers = [
      clock.every(lookMs, () => this.#look()),
      clock.every(lookMs, () => this.#hasWarned || this.#warnOfEnd()),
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
    return this.#validity.untilMs - this.#options.clock.wallMs();
  }

  /** The text of the finding `certificate_expiring`, which the log repeats once a day. Null if the end is not near. */
  get warning(): string | null {
    return certificateWarningOf(this.#validity, this.#options.clock.wallMs());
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
    this.#validity = checked(this.current);
    this.#options.log.info(
      `new TLS certificate, valid until ${instantText(this.#validity.untilMs)}`,
    );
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
    const { warning } = this;
    if (warning !== null) this.#options.log.warn(warning);
    this.#hasWarned = warning !== null;
  }
}

/** Returns when the certificate is valid. Throws a `UsageError` if TLS cannot use the files. */
function checked(tls: TlsServer): Validity {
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
  return { fromMs: Date.parse(first.validFrom), untilMs: Date.parse(first.validTo) };
}
