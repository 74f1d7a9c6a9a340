/** The text that the nodes keep as the reason why an attempt has failed. */

import { bytesOf, textOf } from "../values/bytes.ts";
import { attempt } from "../values/read-back.ts";

/** The nodes keep at most 1 KiB, and each UTF-16 code unit needs at least one byte. */
const unitsMax = 1_024;

/** Never throws, although a program may throw any value, such as one whose getters throw. */
export function reasonText(thrown: unknown): string {
  const text = attempt(() => described(thrown))?.value ?? attempt(() => String(thrown))?.value;
  // The nodes reject half of a surrogate pair, which the encoding replaces.
  return textOf(bytesOf((text || "an error without a text").slice(0, unitsMax)));
}

function described(thrown: unknown): string {
  if (typeof thrown !== "object" || thrown === null) return String(thrown);
  // An error of another realm is no instance of `Error`.
  const { name, message } = thrown as { readonly name?: unknown; readonly message?: unknown };
  if (typeof message !== "string") return JSON.stringify(thrown);
  return [name, message].filter((part) => typeof part === "string" && part !== "").join(": ");
}
