/**
 * `true` or `false` directly after a switch, as in `list --reverse true`, could be an argument or the value of the switch.
 * The shell and the prompt both reject it.
 */

import type { WordProblem } from "../../server/store/field.ts";

/** `next` is the word after the switch. Null if that word is neither `true` nor `false`. */
export function switchWordProblem(flag: string, next: string | undefined): WordProblem | null {
  if (next !== "true" && next !== "false") return null;
  const advice = next === "true" ? `write --${flag} alone` : `leave --${flag} out`;
  return [`--${flag} takes no value`, `${advice}, or put the argument ${next} before the flag`];
}
