/**
 * A token, a certificate or a CA whose files may be replaced while the process runs. A read may fall into the middle of a
 * write, or between the changes of two files. So content that cannot be used changes nothing, and is reported only if the
 * next read finds it again.
 */

import { X509Certificate } from "node:crypto";
import { isError } from "../../client/wire/realms.ts";
import { UsageError } from "./exit.ts";

/** Returns the content to use now, as `ReloadedFiles.reload` does. */
export type Reload<T> = (isComplete?: boolean) => T;

export interface ReloadOptions<T> {
  /** For messages, such as "the token". */
  readonly subject: string;
  /** Returns texts only. Throws a `UsageError` if a file cannot be read. */
  readonly read: () => T;
  /** Called with changed content. Throws a `UsageError` if it cannot be used. */
  readonly check: (next: T, current: T) => void;
  readonly warn: (text: string) => void;
}

export class ReloadedFiles<T> {
  readonly #options: ReloadOptions<T>;
  #current: T;
  /** The content or the error of the last read. Null if the files could be used. */
  #rejected: { readonly seen: string; readonly isReported: boolean } | null = null;

  constructor(first: T, options: ReloadOptions<T>) {
    this.#current = first;
    this.#options = options;
  }

  /** It stays the same object until the content changes. */
  get current(): T {
    return this.#current;
  }

  /** Whether the files have changed, and cannot be used. */
  get hasFailed(): boolean {
    return this.#rejected?.isReported === true;
  }

  /** Reads the files, and returns the content to use. With `isComplete`, a problem is reported at once. */
  reload(isComplete = false): T {
    const { subject, read, check, warn } = this.#options;
    let content: string | null = null;
    try {
      const next = read();
      content = JSON.stringify(next);
      if (content !== JSON.stringify(this.#current)) {
        check(next, this.#current);
        this.#current = next;
      }
      this.#rejected = null;
    } catch (error) {
      // A file may vanish between its read and the check of its permissions.
      if (!(error instanceof UsageError || (isError(error) && "code" in error))) throw error;
      const seen = content ?? error.message;
      const isRepeated = seen === this.#rejected?.seen;
      if (isComplete || (isRepeated && !this.hasFailed))
        warn(`${subject} was not replaced: ${error.message}; the old one stays in use`);
      this.#rejected = { seen, isReported: isComplete || isRepeated };
    }
    return this.#current;
  }
}

const pemBlock = /-----BEGIN ([A-Z\d ]+)-----[^-]*-----END \1-----/g;

/** Throws a `UsageError` unless `text` has certificates, and all are whole. TLS would silently skip a truncated one. */
export function requireWholePem(text: string, from: string): void {
  const blocks = [...text.matchAll(pemBlock)];
  const certificates = blocks.filter(([, label]) => label?.endsWith("CERTIFICATE"));
  const isTruncated = /-----(?:BEGIN|END)|(?:^|\n)-{1,5}[A-Z]*$/.test(text.replace(pemBlock, ""));
  if (isTruncated || certificates.length === 0 || !certificates.every(([each]) => parses(each)))
    throw new UsageError(`${from} is incomplete; write whole certificates in PEM format`);
}

/** The certificates of a PEM file. Skips keys and invalid blocks. */
export const certificatesIn = (text: string): X509Certificate[] =>
  (text.match(pemBlock) ?? []).filter(parses).map((block) => new X509Certificate(block));

function parses(certificate: string): boolean {
  try {
    return new X509Certificate(certificate).validTo !== "";
  } catch {
    return false;
  }
}
