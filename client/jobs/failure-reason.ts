/** The texts that the nodes keep as the reason why an attempt has failed. */

import { bytesOf, textOf } from "../values/bytes.ts";
import { attempt } from "../values/attempt.ts";

/** The nodes keep at most 1 KiB, and each UTF-16 code unit needs at least one byte. */
const unitsMax = 1_024;
/** The detail gets this much room even beside a long message. */
const detailUnitsMin = 256;
const causesMax = 5;
const causeUnitsMax = 160;
const framesMax = 5;

interface FailureReason {
  readonly error: string;
  /** The code, the causes and the first frames, one in each line. They are not in `error`, because programs compare that text. */
  readonly errorDetail: string | undefined;
}

type ErrorParts = Partial<Record<"code" | "cause" | "errors" | "stack", unknown>>;

/** The nodes reject half of a surrogate pair, which the encoding replaces. */
const fitted = (text: string): string => textOf(bytesOf(text.slice(0, unitsMax)));

/** Never throws, although a program may throw any value, such as one whose getters throw. */
export function reasonOf(thrown: unknown): FailureReason {
  const error = reasonText(thrown);
  const lines = attempt(() => detailLines(thrown))?.value ?? [];
  const detail = lines.join("\n").slice(0, Math.max(detailUnitsMin, unitsMax - error.length));
  return { error, errorDetail: detail ? fitted(detail) : undefined };
}

function reasonText(thrown: unknown): string {
  const text = attempt(() => described(thrown))?.value ?? attempt(() => String(thrown))?.value;
  return fitted(text || "an error without a text");
}

function described(thrown: unknown): string {
  if (typeof thrown !== "object" || thrown === null) return String(thrown);
  // An error of another realm is no instance of `Error`.
  const { name, message } = thrown as { readonly name?: unknown; readonly message?: unknown };
  if (typeof message !== "string") return JSON.stringify(thrown);
  return [name, message].filter((part) => typeof part === "string" && part !== "").join(": ");
}

const partsOf = (thrown: unknown): ErrorParts => Object(thrown) as ErrorParts;

function codeOf(thrown: unknown): string {
  const { code } = partsOf(thrown);
  return typeof code === "string" || typeof code === "number" ? String(code) : "";
}

function detailLines(thrown: unknown): string[] {
  const causes = causesOf(thrown).map((cause) => {
    const code = codeOf(cause);
    return `caused by ${reasonText(cause).slice(0, causeUnitsMax)}${code && ` (${code})`}`;
  });
  const { stack } = partsOf(thrown);
  const lines = typeof stack === "string" ? stack.split("\n") : [];
  const frames = lines.filter((line) => /^\s+at /.test(line)).slice(0, framesMax);
  const code = codeOf(thrown);
  return [...(code ? [`code ${code}`] : []), ...causes, ...frames.map((line) => line.trim())];
}

/** Follows `cause`, and `errors` of an `AggregateError`. They may form a cycle. */
function causesOf(thrown: unknown): unknown[] {
  const found = new Set([thrown]);
  for (const each of found) {
    const { cause, errors } = partsOf(each);
    const listed: unknown[] = Array.isArray(errors) ? errors.slice(0, causesMax) : [];
    for (const inner of [cause, ...listed])
      if (inner !== undefined && inner !== null && found.size <= causesMax) found.add(inner);
  }
  return [...found].slice(1);
}
