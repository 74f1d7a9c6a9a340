/** One key with its value: `kv export` writes it as a line of JSON, and `kv import` reads it from a record. */

import { counted } from "../../server/store/format/counted.ts";
import { jsonLine, renderLine } from "../../server/store/format/terminal-text.ts";
import { dateOf } from "../../server/state/commands/dates.ts";
import type { Row } from "../../server/state/commands/row.ts";
import type { TransactionOperation } from "../../server/state/commands/transaction.ts";
import { valueJson } from "../../server/store/format/json-row.ts";

export type Put = Extract<TransactionOperation, { readonly op: "put" }>;

/**
 * The part of a row that an export has. A null type is written, because a missing one means the default. An export has `ttlMs`
 * beside a date, for `--hold-dates`. An import stores only one of them.
 */
export interface Exported extends Omit<Put, "op"> {
  /** If the key is that of a job: the time until it is due. Negative if it has been due for some time. */
  readonly dueInMs?: number;
}

export function entryOfRow(row: Row): Exported {
  const expiresAtMs = dateOf(row.expiresMs);
  return expiresAtMs === undefined ? row : { ...row, expiresAtMs };
}

/** A line of an export. Revisions are missing, because another cluster cannot have them. */
export function lineOf(entry: Exported, boundaries: object = {}): string {
  const { key, value, contentType, ttlMs, expiresAtMs, lease, dueInMs } = entry;
  // The tables of applications have columns such as `expiresAt`, which must not delete keys. So the name begins with `kv`.
  const lasts = {
    ttlMs: ttlMs === undefined ? undefined : Math.max(1, ttlMs),
    kvExpiresAtMs: expiresAtMs,
  };
  return `${jsonLine({ key, ...valueJson(value), contentType, ...lasts, lease, dueInMs, ...boundaries })}\n`;
}

export const keysAndStreams = (keys: number, streams: number): string =>
  counted(keys, "key", "keys") +
  (streams === 0 ? "" : ` and ${counted(streams, "stream", "streams")}`);

/** The input is wrong at this place. The message continues the name of the place. */
export class InputProblem extends Error {
  override name = "InputProblem";
  /** The line in the file, from 1. Null if the problem concerns the whole input. */
  readonly line: number | null;
  /** Whether something is missing at the end of the input. */
  readonly isAtEnd: boolean;

  constructor(line: number | null, message: string, isAtEnd = false) {
    super(message);
    this.line = line;
    this.isAtEnd = isAtEnd;
  }
}

/** The last line of the input cannot be read, and may be only the beginning of a line. */
export class BrokenEnd extends InputProblem {}

/** Returns what `read` returns. An `InputProblem` of it gets this line. */
export function atLine<T>(line: number, read: () => T): T {
  try {
    return read();
  } catch (error) {
    throw error instanceof InputProblem ? new InputProblem(line, error.message) : error;
  }
}

/** The flags that say where keys and values are. */
export interface EntryNames {
  /** The field with the key. Default: `key`. */
  readonly key: string | undefined;
  /** The field with the value, which each record must have. Default: `value` if there is one. */
  readonly value: string | undefined;
  /** Text before each key. */
  readonly prefix: string;
}

export const keyNameOf = ({ key = "key" }: EntryNames): string => key;

/** The beginning of a record, for a message. */
export const shortened = (text: string): string =>
  text.length > 60 ? `${text.slice(0, 60)}…` : text.trimEnd();

export const listedMax = 20;

/** The first names, for a message. */
export function listed(names: Iterable<string>): string {
  const all = [...names];
  const shown = all.slice(0, listedMax).map((name) => renderLine(shortened(name)));
  return shown.join(", ") + (all.length > listedMax ? ` and ${all.length - listedMax} more` : "");
}
