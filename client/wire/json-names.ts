/**
 * `JSON.parse` of some versions of V8, as in Node.js 26.1.0, can misread a name that has an escape (https://github.com/nodejs/node/issues/63785).
 * If an earlier object had the name `emai\`, it reads `"emai\u006c"` as that name too, and not as `email`. So the result
 * depends on the past of the process, and replicas could differ.
 *
 * A misread name always has a backslash. If a result has such a name, the text is parsed again with numbers in place of its names.
 */

type Holder = Record<string, unknown>;
type Reviver = (name: string, part: unknown) => unknown;

/** Does what `JSON.parse` should do. `revive` must not use its first argument. */
export function parseJsonText(text: string, revive?: Reviver): unknown {
  const parsed: unknown = JSON.parse(text, revive);
  if (!text.includes("\\") || !hasNameWithBackslash(parsed)) return parsed;
  const { numbered, names } = withNumberedNames(text);
  const root: Holder = { value: JSON.parse(numbered, revive) };
  for (const holder of holdersIn(root)) {
    for (const [name, part] of Object.entries(holder)) {
      if (!isHolder(part) || Array.isArray(part)) continue;
      // The numbers are in the order of the text, so the last one of equal names counts.
      holder[name] = Object.fromEntries(
        Object.entries(part).map(([at, each]) => [names[+at], each]),
      );
    }
  }
  return root["value"];
}

/** False for an instance of a class, which `revive` has made. */
const isHolder = (part: unknown): part is Holder =>
  typeof part === "object" &&
  part !== null &&
  (Array.isArray(part) || Object.getPrototypeOf(part) === Object.prototype);

/** Yields each object or array before it looks at its parts. It does not recurse, because the nesting has no limit. */
function* holdersIn(value: unknown): Generator<Holder> {
  for (const left = [value]; left.length > 0;) {
    const next = left.pop();
    if (!isHolder(next)) continue;
    yield next;
    for (const part of Object.values(next)) left.push(part);
  }
}

function hasNameWithBackslash(value: unknown): boolean {
  // Each text with an escape gets here, and `holdersIn` would take as long as the parsing.
  for (const left = [value]; left.length > 0;) {
    const next = left.pop();
    if (!isHolder(next)) continue;
    if (!Array.isArray(next) && Object.keys(next).some((name) => name.includes("\\"))) return true;
    for (const part of Object.values(next)) if (typeof part === "object") left.push(part);
  }
  return false;
}

/** `text` is valid JSON. Each name becomes its position in `names`. */
function withNumberedNames(text: string): { numbered: string; names: string[] } {
  const colon = /\s*:/y;
  const names: string[] = [];
  let [numbered, copied] = ["", 0];
  for (let start = text.indexOf('"'), end = 0; start >= 0; start = text.indexOf('"', end)) {
    for (end = start + 1; text[end] !== '"';) end += text[end] === "\\" ? 2 : 1;
    colon.lastIndex = ++end;
    if (!colon.test(text)) continue;
    numbered += `${text.slice(copied, start)}"${names.length}"`;
    names.push(JSON.parse(text.slice(start, end)) as string);
    copied = end;
  }
  return { numbered: numbered + text.slice(copied), names };
}
