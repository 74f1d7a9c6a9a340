/** Numbers, sizes and times as people read them, in the form of the browser's language. */

export const countText = (count: number): string => count.toLocaleString();

/** `1 key`, `2 keys` */
export const amountText = (count: number, noun: string, plural = `${noun}s`): string =>
  `${countText(count)} ${count === 1 ? noun : plural}`;

const escaped = (character: string): string => `\\u{${character.codePointAt(0)?.toString(16)}}`;

/** A text with its invisible characters, such as a line end or a change of the writing direction, as `\u{202e}`. */
export const visibleText = (text: string): string =>
  text.replace(/[\p{Cc}\p{Zl}\p{Zp}]|(?![\u200c\u200d])\p{Cf}/gu, escaped) || "(empty)";

/** A key or a name, as in `visibleText`. A space at the start or the end of a segment is invisible too. */
export const keyText = (key: string): string =>
  visibleText(key).replace(/(?<=^|\/)\s|\s(?=$|\/)/g, escaped);

/** A text of several lines, such as an error with its stack. Other invisible characters are as in `visibleText`. */
export const linesText = (text: string): string =>
  text.replaceAll(/[^\S\n]/g, " ").replaceAll(/.+/g, visibleText);

type Units = readonly (readonly [unit: string, size: number])[];

const sizes: Units = [
  ["bytes", 1],
  ["kB", 1e3],
  ["MB", 1e6],
  ["GB", 1e9],
  ["TB", 1e12],
];
const times: Units = [
  ["ms", 1],
  ["s", 1e3],
  ["min", 6e4],
  ["h", 36e5],
  ["days", 864e5],
];

/** Uses the largest unit that fits. `digits` limits only the decimal places, so 365 days stay 365. */
function inUnits(amount: number, units: Units, digits = 3): string {
  const [unit, size] = units.findLast((each, at) => amount >= each[1] || at === 0) ?? ["", 1];
  const count = amount / size;
  const rounded = count >= 10 ** digits ? Math.round(count) : Number(count.toPrecision(digits));
  const text = `${countText(rounded)} ${unit}`;
  return text.replace(/^(1 \w{2,})s$/, "$1");
}

export const bytesText = (bytes: number): string => inUnits(bytes, sizes);

export const durationText = (ms: number): string => inUnits(ms, times);

const unitsMs: Readonly<Record<string, number>> = { ms: 1, s: 1e3, m: 6e4, h: 36e5, d: 864e5 };

/** The text of a field in milliseconds. A node would take a bare number as seconds, so this throws without a unit. */
export function typedTimeMs(typed: string, label: string): number {
  const [, count, unit = ""] = /^(\d+(?:\.\d+)?)(ms|s|m|h|d)$/.exec(typed) ?? [];
  if (count === undefined)
    throw new Error(`under ${label}, enter a number with a unit, such as 30s, 5m, 2h or 90d`);
  return Number(count) * (unitsMs[unit] ?? NaN);
}

export const expiryMs = (typed: string): number => typedTimeMs(typed, "Expires after");

/** For a time that counts down in whole seconds. */
export const leftText = (ms: number): string =>
  inUnits(1e3 * Math.max(1, Math.ceil(ms / 1e3)), times, 2);

/** `in 5 min`, or `5 min ago` for a negative time. */
export const relativeText = (ms: number): string =>
  ms > 0 ? `in ${leftText(ms)}` : `${leftText(-ms)} ago`;

export const timeText = (wallMs: number): string => new Date(wallMs).toLocaleTimeString();

export const momentText = (wallMs: number): string =>
  new Date(wallMs).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "short" });

/** A date and a time with its seconds. */
export const instantText = (wallMs: number): string =>
  new Date(wallMs).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "medium" });

/** At least `digits` digits and two decimal places, without zeros at the end. `kv series` prints the same figures. */
function roundedText(number: number, digits: number): string {
  const isLarge = Math.abs(number) >= 10 ** (digits - 2);
  const rounded = Number(isLarge ? number.toFixed(2) : number.toPrecision(digits));
  // Very large and very small numbers have an exponent.
  return /e/.test(String(rounded))
    ? String(rounded)
    : rounded.toLocaleString(undefined, { maximumSignificantDigits: 21 });
}

/** A measured number, or a sum. Further digits are errors of floating-point additions. */
export const numberText = (number: number): string => roundedText(number, 12);

export const averageText = (number: number): string => roundedText(number, 4);
