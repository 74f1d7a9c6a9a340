/** JavaScript orders text by UTF-16, and the nodes order keys by UTF-8, which differs after U+D7FF. */
export function compareAsNodes(a: string, b: string): number {
  const length = Math.min(a.length, b.length);
  for (let at = 0; at < length; at++) {
    const one = a.charCodeAt(at);
    const other = b.charCodeAt(at);
    if (one !== other) return rankOf(one) - rankOf(other);
  }
  return a.length - b.length;
}

/** Surrogates stand for the characters after all others. */
function rankOf(unit: number): number {
  if (unit < 0xd800) return unit;
  return unit < 0xe000 ? unit + 0x2000 : unit - 0x800;
}

/** The smallest text that is greater than every text that begins with `prefix`. Undefined if there is no such text. */
export function textAfterPrefix(prefix: string): string | undefined {
  const lastUnit = prefix.charCodeAt(prefix.length - 1);
  if (lastUnit < 0xd7ff) return prefix.slice(0, -1) + String.fromCharCode(lastUnit + 1);
  const points = [...prefix];
  // The last code point has no successor, so the one before it is raised.
  while (points.at(-1) === "\u{10ffff}") points.pop();
  const last = points.pop()?.codePointAt(0);
  if (last === undefined) return undefined;
  // UTF-8 has no surrogates: the code point after U+D7FF is U+E000.
  const next = last === 0xd7ff ? 0xe000 : last + 1;
  return points.join("") + String.fromCodePoint(next);
}

/** The smallest key that a user can have, because keys do not contain NUL. */
export const firstKey = "\u0001";

/** The parts of a selection that limit its keys. */
export interface KeyBounds {
  readonly prefix?: string | undefined;
  readonly start?: string | undefined;
  readonly end?: string | undefined;
  readonly after?: unknown;
}

/** False if all bounds are empty or missing, so that every key matches. */
export const isBounded = ({ prefix, start, end, after }: KeyBounds): boolean =>
  Boolean(prefix || start || after) || end !== undefined;
