/** Text that a program wants to store as UTF-8. */

import { badArgument, type Outcome } from "./error.ts";

/** Returns `text`. Rejects half of a surrogate pair, which the encoding would replace with U+FFFD. */
export function checkedText(text: string, field: string, outcome?: Outcome): string {
  if (text.isWellFormed()) return text;
  const detail = `\`${field}\` contains half of a surrogate pair, which has no UTF-8 form; use \`toWellFormed()\``;
  throw badArgument(detail, field, { outcome });
}
