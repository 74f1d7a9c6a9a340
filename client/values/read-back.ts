/** Writes JSON, and reads it through a schema, as a later read would. */

import { withDigits } from "./exact-json.ts";
import { isError } from "../wire/realms.ts";

/** Returns the output for an input, or throws. */
export type Check<T = unknown> = (value: unknown) => T;

export function jsonText(
  value: unknown,
  replacer?: (name: string, part: unknown) => unknown,
): string {
  const written = JSON.stringify(value, replacer) as string | undefined;
  if (written === undefined) throw new TypeError("this value cannot be written as JSON");
  return withDigits(written);
}

export function attempt<T>(run: () => T): { readonly value: T } | null {
  try {
    return { value: run() };
  } catch {
    return null;
  }
}

/** The output for `input`. Throws if the schema rejects it. */
export const readBack = (check: Check, input: unknown): unknown => readText(check, jsonText(input));

/** The output for the JSON `text`. Throws if the schema rejects it. The message then ends with `advice`. */
export function readText(check: Check, text: string, advice = ""): unknown {
  let read: unknown;
  try {
    read = check(JSON.parse(text));
  } catch (cause) {
    const reason = isError(cause) ? cause.message.replace(/\s+/g, " ") : String(cause);
    throw new TypeError(
      `the schema rejects its JSON, so no read could decode it: ${reason}${advice}`,
      {
        cause,
      },
    );
  }
  // The rejection of an asynchronous function must not be unhandled.
  if (read instanceof Promise) read.catch(() => {});
  return read;
}
