/** Finds the first mistake in a text that is not JSON. The messages of `JSON.parse` differ between runtimes, and Bun's name no place. */

import { renderLine } from "../../server/store/format/terminal-text.ts";
import { shortened } from "./entry.ts";

const space = /[ \t\r\n]*/y;
const quoted = /"[ !#-[\]-\uffff]*(?:\\(?:["\\/bfnrt]|u[\da-fA-F]{4})[ !#-[\]-\uffff]*)*"/y;
const literal = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?|true|false|null/y;
const [opening, colon, comma] = [/[[{]/y, /:/y, /,/y];
const closings = { "[": /]/y, "{": /}/y };

/** Names the line, and what is wrong in it. */
export function jsonMistakeIn(text: string): string {
  const at = validLengthOf(text);
  const [before, rest] = [text.slice(0, at), text.slice(at)];
  const lastLineOf = (part: string): number => part.split("\n").length;
  if (rest === "") return `it ends early, in line ${lastLineOf(before.trimEnd())}`;
  if (/^[\]}]/.test(rest) && before.trimEnd().endsWith(","))
    return `line ${lastLineOf(before.trimEnd())} has a comma before ${rest[0]}`;
  const [line = ""] = rest.split("\n", 1);
  return `line ${lastLineOf(before)} cannot continue with ${renderLine(shortened(line))}`;
}

/** The length of the tokens with which a JSON document could begin. */
function validLengthOf(text: string): number {
  let at = 0;
  const takes = (token: RegExp): boolean => {
    space.lastIndex = at;
    space.test(text);
    token.lastIndex = at = space.lastIndex;
    if (!token.test(text)) return false;
    at = token.lastIndex;
    return true;
  };
  const open: (keyof typeof closings)[] = [];
  for (;;) {
    if (open.at(-1) === "{" && !(takes(quoted) && takes(colon))) return at;
    if (takes(opening)) {
      const bracket = text[at - 1] as keyof typeof closings;
      if (!takes(closings[bracket])) {
        open.push(bracket);
        continue;
      }
    } else if (!takes(quoted) && !takes(literal)) return at;
    for (let last; (last = open.at(-1)) !== undefined && takes(closings[last]);) open.pop();
    if (open.length === 0) return text.length - text.slice(at).trimStart().length;
    if (!takes(comma)) return at;
  }
}
