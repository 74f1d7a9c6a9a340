/**
 * Reads JSON as programs write it: one object on each line (NDJSON), or one document (`json-document.ts`). Lines are
 * read one by one, and a document as a whole.
 *
 * kv only finds the records, and `JSON.parse` reads them. A streaming parser is several times slower.
 */

import { wranglerEnd } from "./dumps.ts";
import { atLine, BrokenEnd, InputProblem, keyNameOf, shortened } from "./entry.ts";
import { hasBoundary } from "./export-boundaries.ts";
import { isObject, parseExactly, type RecordFields } from "./record-fields.ts";
import { isStreamLine } from "./stream-lines.ts";
import { answerRecords, documentRecords, isLoneRecord, type JsonOptions } from "./json-document.ts";

/** A record of the input, with the lines that it takes. */
export interface InputRecord {
  readonly fields: RecordFields;
  /** The number of the first line, from 1. Null if the input is one JSON document. */
  readonly firstLine: number | null;
  readonly lastLine: number | null;
  /** The position in a document, or in a line with several records, from 1. */
  readonly number?: number;
  /** Whether the record is never taken for one of another store. */
  readonly isPlain: boolean;
  /** Whether the record is a row of CSV. */
  readonly isRow?: true;
}

/** Maximum characters of one line. A value of maximum size fits, even if each of its bytes is escaped. */
export const lineLengthMax: number = 8 << 20;
/** Maximum characters of a JSON document, which is kept in memory. */
export const documentLengthMax: number = 32 << 20;

const linesAdvice =
  "write one object on each line instead, for example with jq -c '.[]', or for etcd with jq -c '.kvs[]'";

interface Line {
  readonly number: number;
  readonly text: string;
}

/** The lines that are not blank. Throws an `InputProblem` if one is too long. */
async function* linesOf(pieces: AsyncIterable<string>): AsyncGenerator<Line> {
  let number = 1;
  let rest = "";
  // A CR at the end of a piece may be the first half of a line end.
  let held = "";
  for await (const piece of pieces) {
    const text = held + piece;
    held = text.endsWith("\r") ? "\r" : "";
    const lines = text.slice(0, text.length - held.length).split(/\r\n|\n|\r/);
    lines[0] = rest + lines[0];
    rest = lines.pop() ?? "";
    for (const line of lines) {
      if (line.trim() !== "") yield { number, text: line };
      number++;
    }
    if (rest.length > documentLengthMax) {
      const what = `has more than ${documentLengthMax} characters, the maximum`;
      throw new InputProblem(number, `${what}; ${linesAdvice}`);
    }
  }
  if (rest.trim() !== "") yield { number, text: rest };
}

export interface LineOptions {
  readonly fromLine: number;
  /** Is called for each line before `fromLine`. A line that is not a JSON object has no fields. */
  readonly onSkipped?: (record: InputRecord) => void;
}

const exportStarts = ['{"key":', '{"kvStream":'];

export async function* jsonRecords(
  pieces: AsyncIterable<string>,
  options: JsonOptions & LineOptions,
): AsyncGenerator<InputRecord> {
  const { names, fromLine } = options;
  const isPlain = options.dumps === "never";
  const lines = linesOf(pieces);
  const first = (await lines.next()).value as Line | undefined;
  if (first === undefined) return;
  const second = (await lines.next()).value as Line | undefined;
  const start = second === undefined ? [first] : [first, second];
  const isList = first.text.trimStart().startsWith("[");
  // Wrangler prints a line of text after its document.
  const isSingle = second === undefined || second.text === wranglerEnd.trim();
  const objects = isList ? [] : start.map(({ text }) => parseExactly(text)).filter(isObject);
  const isRecord = (object: RecordFields): boolean =>
    isLoneRecord(object, names) || hasBoundary(object) || isStreamLine(object);
  const mayBeExport = exportStarts.some((each) =>
    each.startsWith(first.text.slice(0, each.length)),
  );
  if (second === undefined && objects.length === 0 && mayBeExport)
    throw new BrokenEnd(first.number, `is not valid JSON: ${shortened(first.text)}`);
  if (objects.length === 0 || (isSingle && !objects.some(isRecord))) {
    if (fromLine > 1) throw new InputProblem(null, "is one JSON document; omit --from-line");
    for (const [at, fields] of documentRecords(await joined(start, lines), options).entries()) {
      yield { fields, number: at + 1, firstLine: null, lastLine: null, isPlain };
    }
    return;
  }
  const next = async (): Promise<Line | undefined> =>
    start.shift() ?? ((await lines.next()).value as Line | undefined);
  try {
    for (let line = await next(); line !== undefined; line = await next()) {
      if (line.number < fromLine) {
        const object = parseExactly(line.text);
        const fields = isObject(object) ? object : {};
        options.onSkipped?.({ fields, firstLine: line.number, lastLine: line.number, isPlain });
        continue;
      }
      try {
        yield* recordsIn(line, options);
      } catch (error) {
        if (!(error instanceof InputProblem) || parseExactly(line.text) !== undefined) throw error;
        const isLast = (await next()) === undefined;
        throw isLast ? new BrokenEnd(error.line, error.message) : error;
      }
    }
  } finally {
    await lines.return(undefined);
  }
}

/** A line has one record, or one page of a listing. */
function recordsIn({ number, text }: Line, options: JsonOptions): InputRecord[] {
  if (text.length > lineLengthMax) {
    throw new InputProblem(number, `has more than ${lineLengthMax} characters, the maximum`);
  }
  const object = parseExactly(text);
  if (!isObject(object)) {
    const what = object === undefined ? "is not valid JSON" : "is not a JSON object";
    throw new InputProblem(number, `${what}: ${shortened(text)}`);
  }
  const isRecord = Object.hasOwn(object, keyNameOf(options.names));
  const page = isRecord ? null : atLine(number, () => answerRecords(object, options));
  const isPlain = options.dumps === "never";
  return (page ?? [object]).map((fields, at) => ({
    fields,
    ...(page !== null && { number: at + 1 }),
    firstLine: number,
    lastLine: number,
    isPlain,
  }));
}

/** It keeps the blank lines, so that a message can name a line. */
async function joined(start: readonly Line[], more: AsyncIterable<Line>): Promise<string> {
  const texts: string[] = [];
  let [length, last] = [0, 1];
  const add = ({ number, text }: Line): void => {
    length += number - last + text.length;
    if (length > documentLengthMax) {
      const what = `is one JSON document with more than ${documentLengthMax} characters`;
      throw new InputProblem(null, `${what}; ${linesAdvice}`);
    }
    texts.push("\n".repeat(number - last) + text);
    last = number;
  };
  start.forEach(add);
  for await (const line of more) add(line);
  return texts.join("");
}
