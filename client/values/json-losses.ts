/** Finds the parts of a value that JSON cannot hold, whatever the schema and the edition are. */

import { strictTextOf } from "./bytes.ts";
import { jsonArgumentsOf, type CodecRules, type Encoder } from "./codec.ts";
import { exactJson, isLargeInteger } from "./exact-json.ts";
import { kindOf } from "./likeness.ts";
import { lossesFoundBy, type Loss, type LossReport } from "./losses.ts";
import { hasParts, partAt, visitParts } from "./paths.ts";
import { hasTag, isError } from "../wire/realms.ts";

/** Adds warnings to `rules`, and changes no result. */
export function withJsonLosses(rules: CodecRules, report: LossReport): CodecRules {
  const checked = <T>(encoder: Encoder<T>, value: T): Uint8Array => {
    const outputs: unknown[] = [];
    const bytes = encoder.encode(value, (output) => outputs.push(output));
    const readBack = (): unknown => outputs[0] ?? JSON.parse(strictTextOf(bytes));
    report(lossesFoundBy(() => unstoredParts(value, readBack)));
    return bytes;
  };
  return {
    ...rules,
    ofPut(codec) {
      const encoder = rules.ofPut(codec);
      if (jsonArgumentsOf(codec) === undefined) return encoder;
      return { encode: (value) => checked(encoder, value) };
    },
    ofUpdate(codec, entry, given) {
      const update = rules.ofUpdate(codec, entry, given);
      const made = jsonArgumentsOf(codec);
      if (made === undefined) return update;
      let written: Uint8Array | undefined;
      return {
        encoder: { encode: (value) => (written = checked(update.encoder, value)) },
        onStored() {
          update.onStored?.();
          const bytes = written;
          if (entry === undefined || bytes === undefined || made.unknownFields === "drop") return;
          const losses = lossesFoundBy(() => roundedIntegers(entry.value, bytes));
          report(losses, entry);
        },
      };
    },
  };
}

export const invalidDate = "an invalid Date; use a valid Date or null";

/** Names the kind of `part` and a remedy, if the edition rejects it. */
export function rejectedKindOf(part: unknown): string | undefined {
  if (typeof part === "number" && !Number.isFinite(part))
    return `${part}; use a finite number or null`;
  if (typeof part === "bigint") return "a bigint; use text";
  if (typeof part !== "object") return undefined;
  if (hasTag(part, "[object Map]")) return "a Map; use an object";
  return hasTag(part, "[object Set]") ? "a Set; use an array" : undefined;
}

const classOf = (part: unknown): string => Object.prototype.toString.call(part).slice(8, -1);

/** Names the kind of `part` and a remedy, if its JSON lacks its content. */
function lostKindOf(part: unknown): string | undefined {
  if (typeof part === "number") return rejectedKindOf(part);
  if (typeof part !== "object" || part === null || Array.isArray(part)) return undefined;
  if (Object.getPrototypeOf(part) === Object.prototype) return undefined;
  const name = classOf(part);
  if (name === "Date" && Number.isNaN(Number(part))) return invalidDate;
  if (kindOf(part) === "own JSON") return undefined;
  if (name === "Promise") return "a promise; await it";
  if (ArrayBuffer.isView(part) || ["ArrayBuffer", "Blob", "File"].includes(name))
    return "binary data; use Base64, or the codec `bytes`";
  if (isError(part) && !Object.keys(part).includes("message")) return "an Error; use its `message`";
  if (name === "Object" || JSON.stringify(part) !== "{}") return undefined;
  return rejectedKindOf(part) ?? `an instance of ${name}; use a plain object or text`;
}

/** Every write runs this, so it builds no paths. */
function hasLostKind(part: unknown): boolean {
  if (lostKindOf(part) !== undefined) return true;
  if (typeof part !== "object" || !hasParts(part)) return false;
  if (Array.isArray(part)) return part.some(hasLostKind);
  for (const name in part) if (hasLostKind((part as Record<string, unknown>)[name])) return true;
  return false;
}

function unstoredParts(value: unknown, readBack: () => unknown): Loss[] {
  if (!hasLostKind(value)) return [];
  const losses: Loss[] = [];
  let read: unknown;
  visitParts(value, (part, path) => {
    const kind = lostKindOf(part);
    if (kind === undefined) return;
    // A schema may strip the part, or build it from the stored JSON.
    const result = partAt((read ??= readBack()), path);
    if (result !== undefined && classOf(result) !== classOf(part))
      losses.push({ path: [...path], detail: `because JSON cannot store ${kind}` });
  });
  return losses;
}

/** The large integers of `stored` that `written` has only in their rounded form. */
function roundedIntegers(stored: Uint8Array, written: Uint8Array): Loss[] {
  const text = strictTextOf(stored);
  if (!/(?<![\d."])\d{16}/.test(text)) return [];
  const numbers = new Set(strictTextOf(written).match(/-?\d[\d.e+]*/g));
  const detail = "because JavaScript rounds this number; store large integers as text";
  const losses: Loss[] = [];
  visitParts(exactJson(text), (part, path) => {
    if (isLargeInteger(part) && !numbers.has(part.digits) && numbers.has(`${Number(part.digits)}`))
      losses.push({ path: [...path], detail });
  });
  return losses;
}
