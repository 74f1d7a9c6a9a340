/**
 * The JSON that a client with an edition stores through `json`. The *output* is what the schema returns. A *hidden* field is
 * stored, but missing in the output, for example because only newer code knows it.
 *
 *   1. A put stores the output for the JSON of its value. So an index sees what a program sees.
 *   2. An update writes only the fields of that output which have changed or are not stored yet. Rewriting the other fields
 *      would replace a newer value of an enum with the fallback of an older schema. Only if that does not read back equal,
 *      as when the schema migrates old values, it writes all fields of the output.
 *   3. An update that changes an array with hidden fields is rejected, because elements have no names by which they match.
 *   4. A write is rejected unless the output reads back equal, because every read applies the schema again.
 *   5. A value that JSON would replace with `{}` or `null` is rejected: a map, a set, a non-finite number or an invalid date.
 *
 * The errors of these rules name fields and never values, because a hidden field may be a secret.
 * A write that obeys them can still lose data, and then gets a warning: see `losses.ts`.
 */

import { bytesOf, strictTextOf } from "./bytes.ts";
import {
  jsonArgumentsOf,
  jsonCodec,
  jsonOptionsAdvice,
  type Codec,
  type CodecRules,
  type Encoder,
} from "./codec.ts";
import { badArgument, reasonIn } from "./error.ts";
import { hasFields, isAlike, kindOf, partOf } from "./likeness.ts";
import { exactJson, isLargeInteger } from "./exact-json.ts";
import { ignoredFields } from "./ignored-fields.ts";
import { invalidDate, rejectedKindOf } from "./json-losses.ts";
import { lossesFoundBy, type Loss, type LossReport } from "./losses.ts";
import { namesOf, subjectOf, type Path } from "./paths.ts";
import { lostUnseenParts, placesIn } from "./unseen-parts.ts";
import { attempt, jsonText, readText, type Check } from "./read-back.ts";
import { hasTag } from "../wire/realms.ts";

export const exactCodecs = (report: LossReport): CodecRules => ({
  checkOptions(codec) {
    const name = jsonArgumentsOf(codec)?.unknownOption;
    if (name !== undefined)
      throw badArgument(`json cannot use \`${name}\`; ${jsonOptionsAdvice}`, name);
  },
  ofPut: (codec) => putEncoder(codec, report),
  ofUpdate(codec, entry, given) {
    const { check, unknownFields } = jsonArgumentsOf(codec) ?? {};
    if (check === undefined || entry === undefined) return { encoder: putEncoder(codec, report) };
    const stored = { text: strictTextOf(entry.value), given };
    const updated = updateOf({ check, report, dropsHidden: unknownFields === "drop" }, stored);
    let last: Updated | undefined;
    return {
      encoder: {
        encode(value, onOutput) {
          last = updated(value);
          onOutput?.(last.output);
          return bytesOf(last.text);
        },
      },
      onStored: () => report(last?.losses ?? [], entry),
    };
  },
  ofCondition(codec) {
    if (jsonArgumentsOf(codec) === undefined) return codec;
    // Other code may have stored a value that this schema rejects.
    const encoder = putEncoder(codec);
    return {
      encode: (value) => attempt(() => encoder.encode(value))?.value ?? jsonCodec().encode(value),
    };
  },
});

function putEncoder<T>(codec: Codec<T>, report?: LossReport): Encoder<T> {
  const made = jsonArgumentsOf(codec);
  if (made === undefined) return codec;
  const { check } = made;
  return {
    encode(value, onOutput) {
      if (check === undefined) return bytesOf(wholeJson(value).text);
      const { output, text } = outputOf(check, value, { report });
      onOutput?.(output);
      return bytesOf(text);
    },
  };
}

const codecAdvice =
  "the schema must accept its own output unchanged, including each default and each null that it returns; correct the schema, or write a codec whose `encode` reverses its transform";
const dateAdvice = "JSON stores a Date as text, so use a schema such as z.coerce.date() for it";
const dropOption = 'json(schema, { unknownFields: "drop" })';

interface UpdateRules {
  readonly check: Check;
  readonly report: LossReport;
  readonly dropsHidden: boolean;
}

interface Updated {
  readonly output: unknown;
  readonly text: string;
  /** The stored data that `text` loses. */
  readonly losses: readonly Loss[];
}

interface StoredValue {
  readonly text: string;
  /** The output for `text` that the program is about to get. */
  readonly given: unknown;
}

/**
 * Returns the function that gives the JSON to store in place of `text`. Call this before the program can change `given`.
 * A second output cannot stand in for `given`, because a default may differ in each output.
 */
function updateOf(
  { check, report, dropsHidden }: UpdateRules,
  { text, given }: StoredValue,
): (value: unknown) => Updated {
  let before: unknown;
  let shownText: string;
  try {
    shownText = stableText(check, given);
    before = JSON.parse(shownText);
    addUndefinedFields(before, given);
  } catch (cause) {
    // An update that writes nothing must not fail.
    return () => {
      throw new TypeError(
        `the stored value cannot be updated through this schema${reasonIn(cause)}`,
        { cause },
      );
    };
  }
  if (dropsHidden)
    return (value) => ({ ...outputOf(check, value, { report, before }), losses: [] });
  // Usually, the program sees all that is stored.
  const places = shownText === text ? undefined : attempt(() => placesIn(given))?.value;
  return (value) => {
    const { output, text: outputText } = outputOf(check, value, { report, before });
    const after: unknown = JSON.parse(outputText);
    const advice = `the stored fields that \`update\` keeps cause this; replace them with \`put\`, or use ${dropOption}`;
    const updatedWith = (written: Written): Updated => {
      const result = wholeJson(
        merged({ stored: exactJson(text), before, after }, [], written),
      ).text;
      verifyRead(check, { text: result, output }, advice);
      if (places === undefined) return { output, text: result, losses: [] };
      const update = { before, after, given: places, returned: value };
      const losses = lossesFoundBy(() =>
        lostUnseenParts({
          ...update,
          stored: JSON.parse(text),
          written: JSON.parse(result),
        }),
      );
      return { output, text: result, losses };
    };
    try {
      return updatedWith("changed");
    } catch (error) {
      // A fallback that differs in each read is no migration of the stored value.
      if (!isAlike(before, JSON.parse(jsonText(read(check, text, advice))))) throw error;
      return updatedWith("all");
    }
  };
}

/** A field that `output` has with the value `undefined` is not hidden, although its `json` lacks the field. */
function addUndefinedFields(json: unknown, output: unknown): void {
  for (const name of namesOf(output)) {
    const part = partOf(output, name);
    if (part !== undefined) addUndefinedFields(partOf(json, name), part);
    else if (hasFields(json)) Object.defineProperty(json, name, { value: undefined });
  }
}

/** The output for the JSON of `value`, and the JSON of that output. Throws if a rule rejects it. */
function outputOf(
  check: Check,
  value: unknown,
  { report, before }: { readonly report: LossReport | undefined; readonly before?: unknown },
): { readonly output: unknown; readonly text: string } {
  const { text: input, hasDate } = wholeJson(value);
  const output = read(check, input, hasDate ? dateAdvice : "correct the value or the schema");
  const text = stableText(check, output);
  const search = (): Loss[] => {
    const stored: unknown = JSON.parse(text);
    addUndefinedFields(stored, output);
    return ignoredFields({ input: JSON.parse(input), output: stored }, check, before);
  };
  if (text !== input) report?.(lossesFoundBy(search));
  return { output, text };
}

/** The JSON of `output`. Throws unless it reads back equal. */
function stableText(check: Check, output: unknown): string {
  if (output === undefined)
    throw new TypeError("the schema returns undefined; let it return the value");
  const { text, hasDate } = wholeJson(output, `, or convert it in a codec and not in the schema`);
  verifyRead(check, { text, output }, hasDate ? `${dateAdvice}; ${codecAdvice}` : codecAdvice);
  return text;
}

function verifyRead(
  check: Check,
  { text, output }: { readonly text: string; readonly output: unknown },
  advice: string,
): void {
  const again = read(check, text, advice);
  if (isAlike(output, again)) return;
  throw new TypeError(`a read would change ${subjectOf(differenceOf(output, again))}; ${advice}`);
}

function read(check: Check, text: string, advice: string): unknown {
  const output = readText(check, text, `; ${advice}`);
  if (!hasTag(output, "[object Promise]")) return output;
  throw new TypeError("the schema validates asynchronously; use synchronous checks");
}

/** The first innermost place at which two unequal values differ. */
function differenceOf(one: unknown, other: unknown): Path {
  if (kindOf(one) !== kindOf(other)) return [];
  const name = [...namesOf(one), ...namesOf(other)].find(
    (each) => !isAlike(partOf(one, each), partOf(other, each)),
  );
  return name === undefined ? [] : [name, ...differenceOf(partOf(one, name), partOf(other, name))];
}

/** The parsed JSON at one path: as it is stored, in the old output, and in the new output. Undefined if the field is missing. */
interface Versions {
  readonly stored: unknown;
  readonly before: unknown;
  readonly after: unknown;
}

/** The fields of the output that an update writes. */
type Written = "changed" | "all";

function merged({ stored, before, after }: Versions, path: Path, written: Written): unknown {
  if (hasFields(stored) && hasFields(after)) {
    const fields = [...new Set([...namesOf(after), ...namesOf(stored)])].map((name) => {
      const field = {
        stored: partOf(stored, name),
        before: partOf(before, name),
        after: partOf(after, name),
      };
      return [name, merged(field, [...path, name], written)] as const;
    });
    // An assignment would not create a field named `__proto__`.
    return Object.fromEntries(fields);
  }
  // A hidden field is unchanged too, because both outputs lack it.
  const mayStay = written === "changed" || onlyAddsFields(after, stored);
  if (mayStay && isAlike(before, after)) return onlyAddsFields(stored, after) ? after : stored;
  if (Array.isArray(stored) && Array.isArray(after) && after.length > 0)
    rejectHidden(stored, before, path);
  return after;
}

/** Whether `output` equals `stored` except for fields that are not stored yet, such as generated ids in the elements of an array. */
function onlyAddsFields(stored: unknown, output: unknown): boolean {
  const areArrays =
    Array.isArray(stored) && Array.isArray(output) && stored.length === output.length;
  if (!areArrays && !(hasFields(stored) && hasFields(output)))
    return stored === undefined || stored === output;
  return namesOf(stored).every((name) =>
    onlyAddsFields(partOf(stored, name), partOf(output, name)),
  );
}

/** Throws if `stored`, which is a changed array or a part of one, has a field or digits that `output` lacks. */
function rejectHidden(stored: unknown, output: unknown, path: Path): void {
  const loss = (part: string, advice: string): TypeError =>
    new TypeError(
      `the update changes an array and would lose ${part}; ${advice}, or accept the loss with ${dropOption}`,
    );
  if (isLargeInteger(stored))
    throw loss(`digits of ${subjectOf(path)}`, "store large integers as text");
  for (const name of namesOf(stored)) {
    const [shown, inner] = [partOf(output, name), [...path, name]];
    if (hasFields(stored) && !(hasFields(output) && Object.hasOwn(output, name)))
      throw loss(
        `${subjectOf(inner)}, which the schema hides`,
        "let the schema return this field, for example with z.looseObject",
      );
    rejectHidden(partOf(stored, name), shown, inner);
  }
}

/** Throws if JSON cannot store a part of `value`. The message then ends with `moreAdvice`. */
function wholeJson(
  value: unknown,
  moreAdvice = "",
): { readonly text: string; readonly hasDate: boolean } {
  const paths = new Map<unknown, Path>();
  const pathOf = (parent: unknown, name: string): Path => paths.get(parent)?.concat(name) ?? [];
  let hasDate = false;
  // `part` is the result of `toJSON`, which is null for an invalid date.
  function checked(this: Readonly<Record<string, unknown>>, name: string, part: unknown): unknown {
    const isDate = this[name] !== part && hasTag(this[name], "[object Date]");
    hasDate ||= isDate;
    const problem = isDate && part === null ? invalidDate : rejectedKindOf(part);
    if (problem !== undefined)
      throw new TypeError(
        `JSON cannot store ${subjectOf(pathOf(this, name))}, which is ${problem}${moreAdvice}`,
      );
    if (typeof part === "object") paths.set(part, pathOf(this, name));
    return part;
  }
  const text = jsonText(value, checked);
  return { text, hasDate };
}
