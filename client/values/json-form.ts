/**
 * The form in which a typed value is stored as JSON. Five rules decide what a write stores. None of them guesses an intent.
 *
 *   1. Only what JSON carries is stored (`stored-json.ts`).
 *   2. A schema may add and respell, and nothing else (`respelling.ts`). The write stores the schema's *output*.
 *   3. What is written reads back equal. If the schema's `encode` accepts the value, its result is the stored form.
 *   4. Unseen parts travel with their object (`unseen-parts.ts`). So old and new code can share a key.
 *   5. Where the program cannot have known what it would lose, the write is rejected.
 *
 * A *conversion* applies the first three rules (`conversions.ts`), and this file adds the last two. No rule makes a read fail.
 */

import { parseExactJson, stringifyJson } from "../wire/users-json.ts";
import { attempt } from "./attempt.ts";
import { bytesOf, textOf } from "./bytes.ts";
import { reasonIn } from "./error.ts";
import { differenceOf, subjectOf } from "./parts.ts";
import {
  dropAdvice,
  leadsTo,
  originsIn,
  readingIn,
  readingOf,
  Restoration,
  withTokens,
  type Origins,
  type Place,
  type Reading,
} from "./unseen-parts.ts";

export interface Read<T> {
  readonly value: T;
  /** Null if the value would be stored as it is stored now. */
  readonly reading: Reading | null;
  /** Whether the program has changed the value of this read in place. False or missing if that cannot be known. */
  readonly wasChanged?: () => boolean;
  /** The JSON of `value`, without unseen parts. It is `null` if JSON cannot carry the value. Missing unless the form is JSON. */
  readonly shownText?: string;
}

/**
 * Returns the bytes that store a value in place of the value of `base`. Without `base`, the tokens of the value tell what it
 * replaces. Throws if a rule rejects the write.
 */
export type Draft = (base?: Reading | null) => Uint8Array;

/** How the values of one codec are read and written. `key` has the prefix of its store. */
export interface Form<T> {
  /** Whether a read can hide stored parts that a write must keep. */
  readonly hides: boolean;
  read(bytes: Uint8Array, key?: string): Read<T>;
  /** Takes the value as it is now. Throws if a rule rejects it. */
  draft(value: T, key?: string): Draft;
  /** The bytes that a condition compares. No schema rejects them. `last` is the latest read of the key. */
  compared(value: T, key: string, last?: Reading | null): Uint8Array;
}

export interface Conversion<T> {
  /** The schema, or the codec of the program. Undefined if a read returns all that is stored. */
  readonly reader: unknown;
  /** Whether the program accepts the loss of unseen parts. */
  readonly drops: boolean;
  decode(bytes: Uint8Array): Decoded<T>;
  /** The JSON of a value that no schema has checked. */
  textOf(value: T): string;
  written(value: T): Written;
  /** The parts of `stored` that a write should keep. */
  keptParts?(stored: unknown, shown: unknown): unknown;
}

/** `isSame`: whether the value would certainly be stored as `text`. A codec of the program cannot tell. */
type Decoded<T> = { readonly value: T; readonly text: string; readonly isSame?: boolean };

/** The bytes of a write, before unseen parts are restored. */
export interface Written {
  readonly bytes: Uint8Array;
  /** False if the parts of the value are at other places in the JSON. */
  readonly isInPlace?: () => boolean;
}

/** True while a form decodes. If its codec calls `json`, only the outer form looks for unseen parts. */
let isDecoding = false;

export class JsonForm<T> implements Form<T> {
  readonly hides: boolean;
  readonly #conversion: Conversion<T>;

  constructor(conversion: Conversion<T>) {
    this.hides = conversion.reader !== undefined && !conversion.drops;
    this.#conversion = conversion;
  }

  read(bytes: Uint8Array, key?: string): Read<T> {
    const [conversion, isInner] = [this.#conversion, isDecoding];
    let decoded: Decoded<T>;
    try {
      isDecoding = true;
      decoded = conversion.decode(bytes);
    } finally {
      isDecoding = isInner;
    }
    const { value, text, isSame } = decoded;
    // A value that cannot be stored counts as a substitute for the whole stored value.
    const show = (shown: T): string => attempt(() => conversion.textOf(shown))?.value ?? "null";
    const shownText = isSame === true || isInner ? text : show(value);
    const found = (shown: T, reading: Reading | null): Read<T> => ({
      value: shown,
      reading,
      shownText,
      // A codec of the program may write a time or a nonce.
      wasChanged: () => isSame !== undefined && show(shown) !== shownText,
    });
    if (shownText === text) return found(value, null);
    let root: Place | undefined;
    const parse = (): Place => {
      const [stored, shown] = [parseExactJson(text), parseExactJson(shownText)];
      return { id: "", stored: conversion.keptParts?.(stored, shown) ?? stored, shown };
    };
    const { reader } = conversion;
    const reading = { key, reader, text, shownText, root: () => (root ??= parse()) };
    const marked = attempt(() => withTokens(value, reading, this.hides));
    // A codec may read and write text that is not JSON.
    return marked === null ? found(value, null) : found(marked.value, reading);
  }

  draft(value: T, key?: string): Draft {
    const { reader, drops } = this.#conversion;
    const { bytes, isInPlace } = this.#conversion.written(value);
    if (drops) return () => bytes;
    const found = originsIn(value, { key, reader });
    const origins = found !== undefined && isInPlace?.() !== false ? found : undefined;
    // A spread of the value may have kept only the tokens of its parts.
    const own = readingOf(value) ?? (key === undefined ? undefined : readingIn(origins));
    const linked = own !== undefined && leadsTo(own, { key, reader }) ? own : undefined;
    return (given) => {
      // This schema may see all that is stored, while the schema of the value has not.
      if (given === null && (linked === undefined || linked.reader === reader)) return bytes;
      const base = given ?? linked;
      return (base ?? origins) === undefined ? bytes : this.#restored(bytes, origins, base);
    };
  }

  #restored(bytes: Uint8Array, origins: Origins | undefined, base?: Reading): Uint8Array {
    const text = textOf(bytes);
    const whole = stringifyJson(new Restoration(base).of(parseExactJson(text), origins));
    if (whole === text) return bytes;
    const conversion = this.#conversion;
    const advice = `the stored parts that the schema hides or replaces cause this; ${dropAdvice}`;
    // This schema may show the parts that another schema has hidden.
    if ((readingIn(origins) ?? base)?.reader !== conversion.reader)
      readBack(conversion, whole, advice);
    else checkReadBack(conversion, { text: whole, output: conversion.decode(bytes).value }, advice);
    return bytesOf(whole);
  }

  compared(value: T, key: string, last?: Reading | null): Uint8Array {
    const given = this.#conversion.textOf(value);
    const own = readingOf(value);
    const reading = own?.key === key ? own : last;
    if (reading?.shownText === given) return bytesOf(reading.text);
    // Other code may have stored a value that the schema rejects.
    return attempt(() => this.#conversion.written(value).bytes)?.value ?? bytesOf(given);
  }
}

/** Decodes `text`. If that fails, the error ends with `advice`. */
export function readBack<T>(conversion: Conversion<T>, text: string, advice: string): T {
  try {
    return conversion.decode(bytesOf(text)).value;
  } catch (cause) {
    throw new TypeError(`no read could decode its JSON${reasonIn(cause)}; ${advice}`, { cause });
  }
}

/** Throws unless a read of `text` returns `output`. */
export function checkReadBack<T>(
  conversion: Conversion<T>,
  { text, output }: { readonly text: string; readonly output: T },
  advice: string,
): void {
  const path = differenceOf(output, readBack(conversion, text, advice));
  if (path !== null) throw new TypeError(`a read would change ${subjectOf(path)}; ${advice}`);
}
