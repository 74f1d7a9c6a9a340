/** Fits text into the columns of a terminal: a typed line around its cursor, and long cells. */

import { charactersOf, columnsOf } from "./text-width.ts";

/** The visible part of a line. `columnsBefore`: the columns of `text` that are left of the cursor. */
export interface Window {
  readonly text: string;
  readonly columnsBefore: number;
}

/**
 * The part of the line that fits into `columns` (at least 3). The line scrolls sideways in one row and
 * never wraps. Terminals wrap differently, and a wrapped line is garbled when the terminal is resized.
 */
export function windowOf(line: string, cursor: number, columns: number): Window {
  const before = fitEnd(line, cursor, columns);
  if (before.offset === 0) {
    const whole = fitStart(line, 0, columns);
    const text = shown(line.slice(0, whole.offset));
    const cut = whole.offset < line.length && whole.columns > before.columns;
    return { text: cut ? withoutLast(text) : text, columnsBefore: before.columns };
  }
  // The line is wider than the row. A third of the row shows the text after the cursor.
  const left = fitEnd(line, cursor, Math.ceil((2 * columns) / 3) - 1);
  const right = fitStart(line, left.offset, columns - 1);
  const text = shown(line.slice(left.offset, right.offset));
  return { text: `…${text}`, columnsBefore: 1 + left.columns };
}

/** Replaces each control character by its Unicode picture, which has one column. */
export function shown(text: string): string {
  // oxlint-disable-next-line no-control-regex
  return text.replace(
    /[\x00-\x1f\x7f]|[\x80-\x9f\u2028\u2029]|(?![\u200c\u200d])\p{Cf}/gu,
    picture,
  );
}

/** Truncates `text` to `columns`, with `…` at the end. The text must have passed through `shown`. */
export function shortenedTo(text: string, columns: number): string {
  const { offset } = fitStart(text, 0, columns);
  if (offset === text.length) return text;
  return `${text.slice(0, fitStart(text, 0, columns - 1).offset)}…`;
}

function picture(character: string): string {
  const code = character.codePointAt(0) ?? 0;
  if (code < 0x20) return String.fromCodePoint(0x2400 + code);
  return code === 0x7f ? "\u2421" : "\ufffd";
}

/** Combining marks have no width. This limits their number in a row: UTF-16 units for each column. */
const unitsPerColumnMax = 16;

interface Fit {
  readonly offset: number;
  readonly columns: number;
}

/** The longest part before `end` that fits into `room` columns. */
function fitEnd(line: string, end: number, room: number): Fit {
  const part = line.slice(boundaryAt(line, Math.max(0, end - unitsPerColumnMax * room)), end);
  const { offset, columns } = fit([...charactersOf(part)].toReversed(), room);
  return { offset: end - offset, columns };
}

/** The longest part from `start` that fits into `room` columns. */
function fitStart(line: string, start: number, room: number): Fit {
  const part = line.slice(start, boundaryAt(line, start + unitsPerColumnMax * room));
  const { offset, columns } = fit(charactersOf(part), room);
  return { offset: start + offset, columns };
}

/** Takes characters while they fit into `room` columns. */
function fit(characters: Iterable<string>, room: number): Fit {
  let offset = 0;
  let columns = 0;
  for (const character of characters) {
    const width = columnsOf(shown(character));
    if (columns + width > room) break;
    columns += width;
    offset += character.length;
  }
  return { offset, columns };
}

/** Moves an offset that is inside a surrogate pair to the start of the pair. */
export const boundaryAt = (line: string, offset: number): number =>
  (line.codePointAt(offset - 1) ?? 0) > 0xffff ? offset - 1 : offset;

/** Replaces the last visible character by `…`. */
function withoutLast(text: string): string {
  const characters = [...charactersOf(text)];
  while (columnsOf(characters.pop() ?? "…") === 0);
  return `${characters.join("")}…`;
}
