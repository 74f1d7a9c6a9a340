/**
 * The shared secrets of a node. The file of `--secret-file` is read again when it changes, so that the secret can be
 * replaced while the cluster runs: for a while the file has the old secret and the new one.
 */

import type { Clock, Timer } from "../../server/ports.ts";
import { parseSecrets, type SecretSource } from "../config/secrets.ts";
import { UsageError } from "../process/exit.ts";
import type { Log } from "../process/log.ts";
import { readGivenFile, readPrivateFile } from "../process/private-file.ts";

/** Time between two looks at the file. */
const lookMs = 10_000;

export interface SecretFileOptions {
  readonly source: SecretSource;
  readonly clock: Clock;
  readonly log: Pick<Log, "info" | "warn" | "error">;
  /** Called after a change. */
  readonly changed: () => void;
}

export class SecretFile {
  readonly #options: SecretFileOptions;
  readonly #timer: Timer;
  #current: readonly Uint8Array[];
  /** The text at the last look. Null before the first one. */
  #seen: string | null = null;

  constructor(options: SecretFileOptions) {
    this.#options = options;
    this.#current = options.source.secrets;
    this.#timer = options.clock.every(lookMs, () => this.reload());
    this.#warnOfReaders();
  }

  get current(): readonly Uint8Array[] {
    return this.#current;
  }

  stop(): void {
    this.#timer.cancel();
  }

  /** A node does not refuse a file that other users can read, because a mounted secret often has that mode. */
  #warnOfReaders(): void {
    const { source, log } = this.#options;
    if (source.file === null) return;
    const { text: path, from } = source.file;
    try {
      readPrivateFile(path, { from, warn: (text) => log.warn(text) });
    } catch (error) {
      if (!(error instanceof UsageError)) throw error;
      log.warn(error.message);
    }
  }

  /** Reads the file now. If it cannot be used, the secrets stay as they are, and the log says why. */
  reload(): void {
    const { source, log, changed } = this.#options;
    if (source.file === null) return;
    const { text: path, from } = source.file;
    let text = "";
    try {
      text = readGivenFile(path, from);
      if (text === this.#seen) return;
      const next = parseSecrets(text, `${from} ${path}`);
      const isSame =
        next.length === this.#current.length &&
        next.every((secret, at) => isEqual(secret, this.#current[at]));
      this.#current = next;
      if (!isSame) {
        log.info(
          next.length === 1
            ? "the shared secret has changed"
            : "two shared secrets are accepted now",
        );
        changed();
      }
    } catch (error) {
      if (!(error instanceof UsageError)) throw error;
      if (text !== this.#seen) log.error(`the shared secret was not replaced: ${error.message}`);
    }
    this.#seen = text;
  }
}

const isEqual = (a: Uint8Array, b: Uint8Array | undefined): boolean =>
  b !== undefined && Buffer.compare(a, b) === 0;
