/** Encodes and decodes the values of one typed store. All keys have the prefix of the store. */

import { replacementKey, type Replacement, type Replacing } from "./keys/pinned-puts.ts";
import { isPromised, type ChangeOf } from "./keys/update.ts";
import { attempt } from "./values/attempt.ts";
import type { Codec } from "./values/codec.ts";
import type { Entry } from "./values/entry.ts";
import { badArgument, decoded } from "./values/error.ts";
import { encoding, formOf } from "./values/forms.ts";
import type { Form } from "./values/json-form.ts";
import type { Reading } from "./values/unseen-parts.ts";

/** A store remembers at most this many versions, and only small ones. */
const versionsMax = 256;
const versionBytesMax = 16_384;

type Version = Pick<Entry, "value" | "revision">;

export class TypedValues<T> {
  readonly #form: Form<T>;
  /** The latest versions that the store has read or written. They save a pinned put its read. */
  readonly #versions = new Map<string, Version & { isLatest: boolean }>();

  constructor(codec: Codec<T>) {
    this.#form = formOf(codec);
  }

  /** Throws the error of the codec. */
  decode(key: string, bytes: Uint8Array): T {
    return this.#form.read(bytes, key).value;
  }

  remember(key: string, version: Version | undefined): void {
    if (!this.#form.hides) return;
    const versions = this.#versions;
    versions.delete(key);
    if (version === undefined || version.value.length > versionBytesMax) return;
    // The bytes may be a part of a large response.
    const { value, revision } = version;
    versions.set(key, { value: new Uint8Array(value), revision, isLatest: true });
    if (versions.size > versionsMax) versions.delete(versions.keys().next().value ?? key);
  }

  /** The bytes of a put, and what it needs if a condition pins it. Throws `bad_request`. */
  ofPut(key: string, given: T): Replacing & { readonly value: Uint8Array } {
    const draft = encoding(() => this.#form.draft(given, key));
    const value = encoding(draft);
    if (!this.#form.hides) return { value };
    const last = this.#versions.get(key);
    if (last !== undefined) last.isLatest = false;
    const replacement: Replacement = {
      storedAt: (revision) => {
        const version = this.#versions.get(key);
        return version?.revision === revision ? version.value : undefined;
      },
      over: (stored) => encoding(() => draft(this.#readingOf(key, stored))),
    };
    return { value, [replacementKey]: replacement };
  }

  /** The bytes that a condition compares. Throws `bad_request`. */
  ofCondition(key: string, given: T): Uint8Array {
    const last = this.#versions.get(key);
    const reading = last?.isLatest === true ? this.#readingOf(key, last.value) : undefined;
    return encoding(() => this.#form.compared(given, key, reading));
  }

  /** Undefined if the value is undecodable. The program cannot have read it, so it means to replace it. */
  #readingOf(key: string, stored: Uint8Array): Reading | null | undefined {
    // A codec may change the bytes that it decodes.
    return attempt(() => this.#form.read(new Uint8Array(stored), key))?.value.reading;
  }

  /** Turns the function of a typed update into that of an untyped one. */
  ofUpdate(
    key: string,
    change: ChangeOf<T | undefined, T>,
  ): ChangeOf<Entry | undefined, Uint8Array> {
    return (entry) => {
      const read = entry && decoded(key, () => this.#form.read(entry.value, key));
      const encoded = (changed: T | undefined): Uint8Array | undefined => {
        if (changed !== undefined)
          return encoding(() => this.#form.draft(changed, key)(read?.reading));
        if (read?.wasChanged(read.value) !== true) return undefined;
        const detail =
          "`change` has changed its argument, but returned nothing; return the value to store it, or change a copy";
        throw badArgument(detail, "change", { outcome: "not_applied" });
      };
      const changed = change(read?.value);
      return isPromised(changed) ? changed.then(encoded) : encoded(changed);
    };
  }
}
