/** JSON whose numbers keep their digits. As doubles, large numbers would change. */

export type RecordFields = Readonly<Record<string, unknown>>;

interface RawJson {
  /** Missing in Node.js before version 21. */
  readonly rawJSON?: (text: string) => unknown;
  readonly isRawJSON?: (value: unknown) => boolean;
}

const { rawJSON, isRawJSON } = JSON as unknown as RawJson;

export const isNumber = (value: unknown): boolean =>
  typeof value === "number" || isRawJSON?.(value) === true;

export const isObject = (value: unknown): value is RecordFields =>
  typeof value === "object" && value !== null && !Array.isArray(value) && !isNumber(value);

/** A string without its quotes, and other JSON as it is written. */
export const plainText = (value: unknown): string =>
  typeof value === "string" ? value : JSON.stringify(value);

const exact = (_name: string, value: unknown, context?: { readonly source?: string }): unknown => {
  const source = context?.source;
  return typeof value === "number" && source !== undefined && rawJSON ? rawJSON(source) : value;
};

/** Returns undefined if `text` is not JSON. */
export function parseExactly(text: string): unknown {
  try {
    return JSON.parse(text, exact);
  } catch {
    return undefined;
  }
}

/** Whether a number in `value` may have lost digits, because the runtime has no `JSON.rawJSON`. */
export function isRounded(value: unknown): boolean {
  if (rawJSON) return false;
  if (typeof value === "number") return Math.abs(value) > Number.MAX_SAFE_INTEGER;
  return typeof value === "object" && value !== null && Object.values(value).some(isRounded);
}

/** The names in the JSON object `text`, in their order. `JSON.parse` keeps only the last one of equal names. */
export function* memberNames(text: string): Generator<string> {
  let [depth, start, end] = [0, 0, 0];
  for (let at = 0; at < text.length; at++) {
    const character = text[at];
    if (character === '"') {
      for (start = at++; text[at] !== '"'; at++) if (text[at] === "\\") at++;
      end = at + 1;
    } else if (character === "{" || character === "[") depth++;
    else if (character === "}" || character === "]") depth--;
    else if (character === ":" && depth === 1) yield JSON.parse(text.slice(start, end)) as string;
  }
}
