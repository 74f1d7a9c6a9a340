/** Cuts the value of a signal out of its request. That keeps the digits of its numbers, and takes one pass over the text. */

/** A quote begins a string. All other tokens of JSON are complete. */
const token = /["[\]{}:,]|[^\s"[\]{}:,]+/g;

/**
 * The JSON of the field `value` of `body`, without white space and needless escapes. `body` must be a valid JSON object.
 * Null if the value has a number such as 1e999, which a handler would read as infinite.
 */
export function valueJsonIn(body: string): string | undefined | null {
  let value: string | undefined;
  /** The text of the current field of `body`, with its name. */
  let field = "";
  let depth = 0;
  token.lastIndex = 0;
  for (let found = token.exec(body); found !== null; found = token.exec(body)) {
    let [text] = found;
    if (text === '"') {
      token.lastIndex = endOfString(body, found.index);
      text = body.slice(found.index, token.lastIndex);
      if (text.includes("\\")) text = JSON.stringify(JSON.parse(text));
    } else if (text === "{" || text === "[") {
      if (++depth === 1) continue;
    } else if (text === "}" || text === "]") depth--;
    else if (text.length > 4 && Math.abs(Number(text)) === Infinity) return null;
    if (depth === 0 || (depth === 1 && text === ",")) {
      // As in `JSON.parse`, the last one of equal names counts.
      if (field.startsWith(valueStart)) value = field.slice(valueStart.length);
      field = "";
    } else field += text;
  }
  return value;
}

const valueStart = '"value":';

function endOfString(json: string, start: number): number {
  let at = start + 1;
  while (at < json.length && json[at] !== '"') at += json[at] === "\\" ? 2 : 1;
  return at + 1;
}
