/**
 * Reads CSV as people and spreadsheets save it. The header is the first line that has the column with the
 * key, so it also tells the separator, and lines above it are titles. `csv-parse` parses the rest.
 */

import { parse, type CsvError } from "csv-parse";
import { parse as parseNow } from "csv-parse/sync";
import { counted } from "../../server/store/format/counted.ts";
import { InputProblem, keyNameOf, shortened, type EntryNames } from "./entry.ts";
import { lineLengthMax, type InputRecord } from "./json-records.ts";

export interface CsvOptions {
  readonly names: EntryNames;
  /** Undefined: the separator is recognized. */
  readonly separator: string | undefined;
  /** The names of the columns if the input has no header. */
  readonly columns: readonly string[] | undefined;
  /** Is called with what was skipped. */
  readonly note: (text: string) => void;
}

const separators = [",", ";", "\t", "|"];
/** The header is one of this many first lines. */
const headerLinesMax = 30;
const lineEnds = ["\r\n", "\n", "\r"];
const lineEnd = /\r\n|\n|\r/g;

/** Names of fields of an export. Their columns are found in any spelling of upper and lower case. */
const knownNames = [
  "contentType",
  "ttl",
  "ttlMs",
  "kvExpiresAtMs",
  "valueBase64",
  "lease",
  "dueInMs",
];

interface Layout {
  readonly separator: string;
  readonly columns: readonly string[];
  /** The number of lines before the first row, without the header if `columns` were given. */
  readonly skipped: number;
  readonly isPadded: boolean;
}

export async function* csvRecords(
  pieces: AsyncGenerator<string>,
  options: CsvOptions,
): AsyncGenerator<InputRecord> {
  const start = String((await pieces.next()).value ?? "");
  if (start.trim() === "") return;
  const layout = layoutOf(start, options);
  const { note } = options;
  const last = layout.columns.findLastIndex((name) => name !== "");
  for (const [at, name] of layout.columns.slice(0, last).entries()) {
    if (name === "") note(`skipped column ${at + 1}, because it has no name`);
  }
  if (layout.isPadded) note("spaces around the cells are removed, because the first row has them");
  const rows = rowsIn(withStart(afterLines(start, layout.skipped), pieces), layout);
  for await (const { cells, firstLine, lastLine } of rows) {
    const fields = fieldsOf(cells, { layout, line: firstLine, note });
    if (fields !== null) yield { fields, firstLine, lastLine, isPlain: true, isRow: true };
  }
}

interface TableRow {
  readonly cells: readonly string[];
  readonly firstLine: number;
  readonly lastLine: number;
}

/** A row of `csv-parse`, with the text that it comes from. */
interface ParsedRow {
  readonly raw: string;
  readonly record: readonly string[];
}

/** The rows before an error are returned first. The stream of the parser would discard some of them. */
async function* rowsIn(pieces: AsyncIterable<string>, layout: Layout): AsyncGenerator<TableRow> {
  const rows: ParsedRow[] = [];
  let lastLine = layout.skipped;
  let error: CsvError | null = null;
  const parser = parse({
    ...strictOptions(layout),
    raw: true,
    relax_quotes: true,
    max_record_size: lineLengthMax,
    on_record: (row) => {
      // With `raw`, this is not the list of cells that the types promise.
      rows.push(row as unknown as ParsedRow);
      return null;
    },
  });
  parser.on("error", (problem: CsvError) => (error = problem));
  const parsed = function* (): Generator<TableRow> {
    for (const row of rows.splice(0)) {
      const firstLine = lastLine + 1;
      if (hasWrongQuote(row, layout)) throw new InputProblem(firstLine, quoteInside);
      // The parser counts a CRLF inside a cell as two lines.
      lastLine = firstLine + (row.record.join(" ").match(lineEnd)?.length ?? 0);
      yield { cells: row.record, firstLine, lastLine };
    }
    if (error !== null) {
      const isAtEnd = error.code === "CSV_QUOTE_NOT_CLOSED";
      throw new InputProblem(lastLine + 1, explained(error), isAtEnd);
    }
  };
  for await (const piece of pieces) {
    await new Promise((resolve) => parser.write(piece, resolve));
    yield* parsed();
  }
  await new Promise<void>((resolve) => parser.end(() => resolve()));
  yield* parsed();
}

const strictOptions = ({ separator, isPadded }: Pick<Layout, "separator" | "isPadded">) => ({
  delimiter: separator,
  record_delimiter: lineEnds,
  trim: isPadded,
  relax_column_count: true,
});

/**
 * A quote in the middle of a cell is text, as in `5" pipe` or `{"x":1}`. A quote at the beginning has to enclose the
 * cell: otherwise the cell may have swallowed other cells or rows. Programs that separate by tabs often quote nothing.
 */
function hasWrongQuote({ raw, record }: ParsedRow, layout: Layout): boolean {
  const doubtful = record.filter((cell) => /^(?:\s*|=)"/.test(cell));
  const isLiteral = (cell: string): boolean => !/[\t\r\n]/.test(cell) && raw.includes(cell);
  if (doubtful.length === 0 || (layout.separator === "\t" && doubtful.every(isLiteral)))
    return false;
  return strictCells(raw, layout) === null;
}

/** The cells of the first row. Null if `text` is not CSV by RFC 4180. */
function strictCells(
  text: string,
  layout: Pick<Layout, "separator" | "isPadded">,
): string[] | null {
  try {
    return parseNow(text, { ...strictOptions(layout), to: 1 })[0] ?? [];
  } catch {
    return null;
  }
}

const quoteInside = 'has a quote inside a cell; write the cell in quotes, and this quote as ""';

export async function* withStart(
  start: string,
  pieces: AsyncIterable<string>,
): AsyncGenerator<string> {
  yield start;
  yield* pieces;
}

function explained({ code, message }: CsvError): string {
  switch (code) {
    case "CSV_QUOTE_NOT_CLOSED":
    case "CSV_MAX_RECORD_SIZE":
      return 'opens a quote that is never closed; write a quote inside a cell as ""';
    case "CSV_NON_TRIMABLE_CHAR_AFTER_CLOSING_QUOTE":
      return quoteInside;
    default:
      return `is not valid CSV: ${message}`;
  }
}

/** Null for an empty row, and for a header that is repeated. Throws if cells have no column. */
function fieldsOf(
  cells: readonly string[],
  { layout, line, note }: { layout: Layout; line: number; note: CsvOptions["note"] },
): Record<string, string> | null {
  if (cells.every((cell) => cell.trim() === "")) return null;
  const { columns } = layout;
  if (cells.length === columns.length && cells.every((cell, at) => cell.trim() === columns[at])) {
    note(`line ${line} repeats the header and was skipped`);
    return null;
  }
  // Text after the last column with a name is more often the rest of a cell than a column.
  const width = 1 + columns.findLastIndex((name) => name !== "");
  const isTooLong = cells.slice(width).some((cell) => cell !== "");
  if (isTooLong || cells.length < width) {
    const counts = `has ${counted(cells.length, "cell", "cells")} for ${counted(width, "column", "columns")}`;
    const advice = isTooLong
      ? "write a cell that contains a separator in quotes, or name all columns"
      : "add the others";
    throw new InputProblem(line, `${counts}; ${advice}`);
  }
  const named = columns.flatMap((name, at) => (name === "" ? [] : [[name, cells[at] ?? ""]]));
  return Object.fromEntries(named) as Record<string, string>;
}

// ------------------------------------------------------------------ the header

function layoutOf(start: string, options: CsvOptions): Layout {
  const lines = start.split(lineEnd, headerLinesMax);
  const { columns, names, note } = options;
  if (columns !== undefined) return layoutWith(columns, start, options);
  const hasKey = (cells: readonly string[]): boolean =>
    cells.some((cell) => isSame(cell, keyNameOf(names)));
  for (const [at, line] of lines.entries()) {
    const best = splitOf({ line, rest: afterLines(start, at) }, options, hasKey);
    if (best === null) continue;
    const titles = lines.slice(0, at).filter((text) => /[^\s,;|]/.test(text) && !isHint(text));
    if (titles.length > 0) {
      note(`skipped above the header in line ${at + 1}: ${titles.map(shortened).join(" / ")}`);
    }
    const skipped = at + 1 + (best.cells.join(" ").match(lineEnd)?.length ?? 0);
    return { ...best, columns: columnsOf(best.cells, names, at + 1), skipped };
  }
  if (lines.some((line) => assignment.test(line))) throw new InputProblem(null, envProblem);
  const first = lines.find((line) => line.trim() !== "") ?? "";
  throw new InputProblem(
    null,
    `has no column "${keyNameOf(names)}" in its first lines; name the column with the key (--key NAME), or all ` +
      `columns if there is no header (--columns key,value); it begins with: ${shortened(first)}`,
  );
}

const assignment = /^(?:export )?[A-Z_][A-Z\d_]*=/;

/** Programs disagree about the quotes, comments and variables in such a file. */
export const envProblem =
  "looks like a .env file, which kv does not read; convert it to JSON with the parser of your program, such as dotenv";

/** The layout if there is no header. Each line is a row then. */
function layoutWith(columns: readonly string[], start: string, options: CsvOptions): Layout {
  const lines = start.split(lineEnd, headerLinesMax);
  const skipped = isHint(lines[0] ?? "") ? 1 : 0;
  const double = doubleIn(columns);
  if (double !== undefined)
    throw new InputProblem(null, `cannot have two columns "${double}"; correct --columns`);
  for (const [at, line] of lines.entries()) {
    if (at < skipped) continue;
    const row = { line, rest: afterLines(start, at) };
    const best = splitOf(row, options, (cells) => cells.length === columns.length);
    if (best !== null) return { ...best, columns, skipped };
  }
  throw new InputProblem(null, `has no line with ${columns.length} cells, as --columns says`);
}

/** `sep=;` in the first line tells Excel the separator. */
const isHint = (line: string): boolean => /^"?sep=/i.test(line);

/** The first line of a row, and all text from the beginning of that line on. */
interface RowStart {
  readonly line: string;
  readonly rest: string;
}

interface Split {
  readonly separator: string;
  readonly cells: readonly string[];
  /** Whether a space follows each separator. */
  readonly isPadded: boolean;
}

/** Splits the row at the separator that gives most cells. Null if none gives what `isRight` accepts. */
function splitOf(
  row: RowStart,
  { separator: given }: CsvOptions,
  isRight: (cells: readonly string[]) => boolean,
): Split | null {
  const found = (given === undefined ? separators : [given])
    .map((separator) => ({ separator, cells: cellsOf(row, separator) }))
    .filter(({ cells }) => isRight(cells))
    .sort((a, b) => b.cells.length - a.cells.length);
  const [best] = found;
  if (best === undefined) return null;
  const behind = best.cells.slice(1);
  return { ...best, isPadded: behind.length > 0 && behind.every((cell) => cell.startsWith(" ")) };
}

function cellsOf({ line, rest }: RowStart, separator: string): readonly string[] {
  const isOpen = line.split('"').length % 2 === 0;
  const cells = isOpen ? strictCells(rest, { separator, isPadded: false }) : null;
  if (cells !== null) return cells;
  try {
    const options = { delimiter: separator, relax_quotes: true, relax_column_count: true };
    return parseNow(line, options)[0] ?? [];
  } catch {
    // A title may have a single quote.
    return line.split(separator);
  }
}

const isSame = (cell: string, name: string): boolean =>
  cell.trim().toLowerCase() === name.toLowerCase();

function columnsOf(cells: readonly string[], names: EntryNames, line: number): readonly string[] {
  const known = [keyNameOf(names), names.value ?? "value", ...knownNames];
  const columns = cells.map((cell) => known.find((name) => isSame(cell, name)) ?? cell.trim());
  const double = doubleIn(columns);
  if (double === undefined) return columns;
  throw new InputProblem(line, `has two columns "${double}"; rename one of them`);
}

const doubleIn = (columns: readonly string[]): string | undefined =>
  columns.find((name, at) => name !== "" && columns.indexOf(name) !== at);

function afterLines(text: string, count: number): string {
  const ends = new RegExp(lineEnd);
  for (let line = 0; line < count; line++) if (ends.exec(text) === null) return "";
  return text.slice(ends.lastIndex);
}
