/** Converts between values and their JSON: by `json` with its schema, or by a codec of the program. See `json-form.ts`. */

import { ExactNumber, mayHaveLongInteger, parseBigintJson, parseJson } from "../wire/users-json.ts";
import { parseJsonText } from "../wire/json-names.ts";
import { attempt } from "./attempt.ts";
import { bytesOf, strictTextOf, textOf } from "./bytes.ts";
import type { Codec, JsonOptions } from "./codec.ts";
import { checkReadBack, readBack, type Conversion } from "./json-form.ts";
import {
  differenceOf,
  hasFields,
  hasParts,
  isAlike,
  namesOf,
  partOf,
  subjectOf,
  type Path,
} from "./parts.ts";
import { lostPlaceOf, withBlanksAsNull, withoutFilledNulls } from "./respelling.ts";
import { isSameJson } from "./same-json.ts";
import { checkOf, type Check, type StandardSchema } from "./schema.ts";
import { NoJson, problemOf, storedJson, type JsonLimits } from "./stored-json.ts";
import { hasUnseenParts } from "./unseen-parts.ts";
import { valueBytesOf } from "./value-bytes.ts";
import { inputOf } from "./schema-input.ts";

const lossError = (cause: NoJson): TypeError =>
  new TypeError(`it has ${problemOf(cause)}; convert it first`, { cause });

function jsonOf(value: unknown, limits: JsonLimits): string {
  const text = storedJson(value, lossError, limits);
  if (text === undefined) throw lossError(new NoJson("undefined"));
  return text;
}

/** `json()` without a schema. */
export const plainConversion = <T>({ unknownFields }: JsonOptions): Conversion<T> => ({
  reader: undefined,
  drops: unknownFields === "drop",
  decode(bytes) {
    const text = strictTextOf(bytes);
    const value = parseJson(text) as T;
    return { value, text, isSame: isSameJson(value, value, text) };
  },
  textOf: (value) => jsonOf(value, { instances: true }),
  written(value) {
    return { bytes: bytesOf(this.textOf(value)) };
  },
});

const inputAdvice = "correct the value or the schema";
const dateAdvice = `${inputAdvice}; a Date is stored as text, so it needs a schema such as z.coerce.date()`;
const bigintAdvice = `${inputAdvice}; a bigint is stored as a number, so it needs a schema such as z.coerce.bigint()`;
const outputAdvice =
  "a schema must accept its own output unchanged; for a conversion, use z.codec or a codec of your own";

export function schemaConversion<T>(
  schema: StandardSchema<T> | Check<T>,
  { unknownFields }: JsonOptions,
): Conversion<T> {
  const check = checkOf(schema);
  return {
    reader: schema,
    drops: unknownFields === "drop",
    decode(bytes) {
      const text = strictTextOf(bytes);
      let input: unknown;
      const value = outputOf((parsed) => check((input = parsed)), text);
      return { value, text, isSame: isSameJson(value, input, text) };
    },
    textOf: (value) =>
      jsonOf(inputOf(schema as object, value), { instances: true, smallBigints: true }),
    written(value) {
      const input = this.textOf(value);
      // The search for the advice is too slow for every write.
      const read = attempt(() => this.decode(bytesOf(input)).value);
      const output = read === null ? readBack(this, input, adviceFor(value, input)) : read.value;
      if (output === undefined)
        throw new TypeError("the schema returns undefined; let it return the value");
      const lostIn = (given: T) => lostPlaceOf(given, output) ?? coercedNullIn(this, given, output);
      const lost = lostIn(value) && lostIn(withBlanksAsNull(value, output) as T);
      if (lost !== null) throw changeError(value, lost);
      const text = this.textOf(output);
      if (text !== input) checkReadBack(this, { text, output }, outputAdvice);
      return { bytes: bytesOf(text) };
    },
  };
}

const adviceFor = (value: unknown, json: string): string =>
  /\d\.\d{3}Z"/.test(json) ? dateAdvice : hasBigint(value) ? bigintAdvice : inputAdvice;

function changeError(value: unknown, lost: Path): TypeError {
  const advice = `${inputAdvice}, or write schema.parse(value) if you intend that`;
  const care = hasUnseenParts(value)
    ? "; write it by `update` or with `ifMatch`, because a plain put of a rebuilt value replaces hidden fields"
    : "";
  return new TypeError(`the schema would change or drop ${subjectOf(lost)}; ${advice}${care}`);
}

/** A schema may treat `null` as absence, but not turn it into a value of its own, such as 0 or the year 1970. */
function coercedNullIn<T>(conversion: Conversion<T>, value: T, output: T): Path | null {
  const bare = withoutFilledNulls(value, output) as T;
  if (bare === value) return null;
  const absent = attempt(() => conversion.decode(bytesOf(conversion.textOf(bare))).value);
  const isFilled = absent !== null && isAlike(absent.value, output);
  return isFilled
    ? null
    : differenceOf(value, bare, (given, kept) => given !== null || kept === null);
}

/** The digits 1152921504606847000 can mean a `number` or a `bigint` with another value. The schema decides. */
function outputOf<T>(check: Check<T>, text: string): T {
  if (!mayHaveLongInteger(text)) return check(parseJsonText(text));
  const read = (): T => check(parseJson(text));
  const usual = attempt(read);
  if (usual !== null && !hasBigint(usual.value)) return usual.value;
  return (attempt(() => check(parseBigintJson(text))) ?? usual ?? { value: read() }).value;
}

const hasBigint = (part: unknown): boolean =>
  typeof part === "bigint" || (hasParts(part) && Object.values(part).some(hasBigint));

/** The codec decides its own form, so a write adds only what the codec would lose. */
export const codecConversion = <T>(codec: Codec<T>): Conversion<T> => ({
  reader: codec,
  drops: codec.unknownFields === "drop",
  // The codec may change the bytes that it decodes, so the text comes first.
  decode: (bytes) => ({ text: textOf(bytes), value: codec.decode(bytes) }),
  textOf: (value) => textOf(valueBytesOf(codec.encode(value))),
  written(value) {
    const bytes = valueBytesOf(codec.encode(value));
    // `encode` may sort an array.
    const isInPlace = () => lostPlaceOf(value, codec.decode(new Uint8Array(bytes))) === null;
    return { bytes, isInPlace };
  },
  keptParts: withoutOwnFields,
});

/**
 * Takes from `shown` each field outside of arrays that the codec writes itself. It may be a version, a time or a nonce, which
 * differs in each write. Digits that the codec has rounded stay.
 */
function withoutOwnFields(stored: unknown, shown: unknown): unknown {
  if (!hasFields(stored) || !hasFields(shown))
    return shown === undefined || hasParts(stored) || stored instanceof ExactNumber
      ? stored
      : shown;
  const fields = namesOf(stored).map((name) => [
    name,
    withoutOwnFields(stored[name], partOf(shown, name)),
  ]);
  return Object.fromEntries(fields);
}
