/** Encodes and decodes the values of one typed store. All keys have the prefix of the store. */

import { replacementKey, type Replacement, type Replacing } from "./keys/pinned-puts.ts";
import { isPromised, type ChangeOf } from "./keys/update.ts";
import { attempt } from "./values/attempt.ts";
import type { Codec } from "./values/codec.ts";
import type { Entry } from "./values/entry.ts";
import { badArgument, decoded } from "./values/error.ts";
import { encoding, formOf } from "./values/forms.ts";
import { JsonForm, type Form } from "./values/json-form.ts";
import type { Reading } from "./values/unseen-parts.ts";

/** A store remembers at most this many versions, and only small ones with their text. */
const versionsMax = 256;
const versionBytesMax = 16_384;

interface Version {
  readonly revision: number;
  readonly reading: Reading | null;
  /** False after a put of the key. */
  isLatest: boolean;
}

export class TypedValues<T> {
  readonly #form: Form<T>;
  /** The latest versions that `get` has returned. They save a pinned put its read. */
  readonly #versions = new Map<string, Version>();

  constructor(codec: Codec<T>) {
    this.#form = formOf(codec);
  }

  /** Throws the error of the codec. With a `revision`, it remembers the version. */
  decode(key: string, bytes: Uint8Array, revision?: number): T {
    const { value, reading } = this.#form.read(bytes, key);
    if (revision === undefined || !this.#form.hides) return value;
    const versions = this.#versions;
    versions.delete(key);
    if (reading === null || bytes.length <= versionBytesMax)
      versions.set(key, { revision, reading, isLatest: true });
    if (versions.size > versionsMax) versions.delete(versions.keys().next().value ?? key);
    return value;
  }

  /** The bytes of a put, and what it needs if a condition pins it. Throws `bad_request`. */
  ofPut(key: string, given: T): Replacing & { readonly value: Uint8Array } {
    const draft = encoding(() => this.#form.draft(given, key));
    const value = encoding(draft);
    if (!this.#form.hides) return { value };
    const last = this.#versions.get(key);
    if (last !== undefined) last.isLatest = false;
    const replacement: Replacement = async (revision, fetch) => {
      const isKnown = last !== undefined && last.revision === revision;
      const base = isKnown ? last.reading : this.#readingOf(key, await fetch());
      return encoding(() => draft(base));
    };
    return { value, [replacementKey]: replacement };
  }

  /** The bytes that replace `stored`, with the parts that the schema hides and the digits of unchanged numbers. Throws `bad_request`. */
  inPlaceOf(key: string, given: T, stored: Uint8Array | undefined): Uint8Array {
    const base = this.#form instanceof JsonForm ? this.#readingOf(key, stored) : undefined;
    return encoding(() => this.#form.draft(given, key)(base));
  }

  /** The bytes that a condition compares. Throws `bad_request`. */
  ofCondition(key: string, given: T): Uint8Array {
    const last = this.#versions.get(key);
    const reading = last?.isLatest === true ? last.reading : undefined;
    return encoding(() => this.#form.compared(given, key, reading));
  }

  /** Undefined if the value is undecodable. The program cannot have read it, so it means to replace it. */
  #readingOf(key: string, stored: Uint8Array | undefined): Reading | null | undefined {
    return stored && attempt(() => this.#form.read(stored, key))?.value.reading;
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
        if (read?.wasChanged?.() !== true) return undefined;
        const detail =
          "`change` has changed its argument, but returned nothing; return the value to store it, or change a copy";
        throw badArgument(detail, "change", { outcome: "not_applied" });
      };
      const changed = change(read?.value);
      return isPromised(changed) ? changed.then(encoded) : encoded(changed);
    };
  }
}
