/** `JSON.parse` keeps only the last of two equal names. In a transaction, that would drop conditions or operations. */

import { shownName } from "../failure.ts";

/** Does what `JSON.parse` does, but also throws a `SyntaxError` if an object has a name twice. */
export function parseWithUniqueNames(text: string): unknown {
  const value: unknown = JSON.parse(text);
  const open: Set<string>[] = [];
  let [start, end] = [0, 0];
  for (let at = 0; at < text.length; at++) {
    const character = text[at];
    if (character === '"') [start, end] = [at, (at = closingQuote(text, at))];
    else if (character === "{") open.push(new Set());
    else if (character === "}") open.pop();
    else if (character === ":") {
      const typed = text.slice(start + 1, end);
      const name = typed.includes("\\") ? (JSON.parse(`"${typed}"`) as string) : typed;
      const names = open.at(-1);
      if (names?.has(name))
        throw new SyntaxError(`an object has the name \`${shownName(name)}\` twice`);
      names?.add(name);
    }
  }
  return value;
}

/** `text` is valid JSON, and a string begins at `start`. */
function closingQuote(text: string, start: number): number {
  for (let end = text.indexOf('"', start + 1); ; end = text.indexOf('"', end + 1)) {
    let backslashes = 0;
    while (text[end - backslashes - 1] === "\\") backslashes++;
    if (backslashes % 2 === 0) return end;
  }
}
