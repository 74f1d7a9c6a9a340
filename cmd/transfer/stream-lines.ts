/**
 * A stream in an export. Its lines have `kvStream` in place of `key`:
 *
 *   {"kvStream":NAME, "first":OFFSET, "contentType":…}            its settings, and the offset before its oldest kept append
 *   {"kvStream":NAME, "after":OFFSET, "offset":OFFSET, "value":…}   one line for each append
 *   {"kvStream":NAME, "last":OFFSET, "closed":false}
 *
 * So a stream has at least two lines. An import of an earlier release rejects them, but would store the fields of a single line as keys.
 */

import * as v from "valibot";
import { ttlMsMax } from "../../server/state/commands/command.ts";
import { dateMsMax, dateMsMin } from "../../server/state/commands/dates.ts";
import { chosenOffsetMax, offsetOfText } from "../../server/domains/streams/state/stream.ts";
import { countField } from "../../server/store/field.ts";
import { isOwner, streamNameProblem } from "../../server/domains/streams/store/stream-json.ts";
import { renderKey } from "../../server/store/format/terminal-text.ts";
import { transactionOfJson } from "../../server/store/format/transaction-json.ts";
import { contentTypeField } from "../../server/api/operations/common-fields.ts";
import { InputProblem } from "./entry.ts";
import type { InputRecord } from "./json-records.ts";
import type { RecordFields } from "./record-fields.ts";
import type { QueueRenames } from "./queue-renames.ts";

const offset = v.pipe(
  v.string(),
  v.check((text) => {
    const { start = Infinity, at = 0 } = offsetOfText(text) ?? {};
    return Math.max(start, at) <= chosenOffsetMax;
  }),
);

const startSchema = v.strictObject({
  kvStream: v.string(),
  first: offset,
  contentType: contentTypeField,
  ttlMs: v.optional(countField(0, ttlMsMax)),
  expiresAtMs: v.optional(countField(dateMsMin, dateMsMax)),
  /** The time until `expiresAtMs` at the export, for `--hold-dates`. */
  expiresInMs: v.optional(countField()),
  keepMs: v.optional(countField(1, ttlMsMax)),
  owner: v.optional(v.pipe(v.string(), v.check(isOwner))),
  /** True for an open output, whose job follows in the export. */
  awaitsJob: v.optional(v.boolean()),
});

const appendSchema = v.strictObject({
  kvStream: v.string(),
  after: offset,
  offset,
  value: v.optional(v.string()),
  valueBase64: v.optional(v.string()),
});

const endSchema = v.strictObject({ kvStream: v.string(), last: offset, closed: v.boolean() });

export type StreamStart = v.InferOutput<typeof startSchema>;
export type StreamAppend = v.InferOutput<typeof appendSchema>;
export type StreamEnd = v.InferOutput<typeof endSchema>;
export type StreamPart = StreamStart | StreamAppend | StreamEnd;

export const isStreamLine = (fields: RecordFields): boolean =>
  "kvStream" in fields && !("key" in fields);

/** Whether both offsets have the same start, which tells a stream from earlier ones of its name. */
export const haveOneStart = (a: string, b: string): boolean =>
  offsetOfText(a)?.start === offsetOfText(b)?.start;

/** The operation of a transaction that stores an append. */
export function appendJson({ kvStream, ...append }: StreamAppend, { contentType }: StreamStart) {
  return { op: "appendStream", stream: kvStream, contentType, ...append };
}

/** Checks that the lines of each stream are whole and in their order. */
export class StreamReader {
  readonly #prefix: string;
  readonly #renames: Pick<QueueRenames, "owner">;
  /** The stream whose last line is still to come. */
  #open: { readonly start: StreamStart; readonly offset: string } | null = null;

  constructor(prefix: string, renames: Pick<QueueRenames, "owner">) {
    this.#prefix = prefix;
    this.#renames = renames;
  }

  /** Throws an `InputProblem`. */
  read({ fields, firstLine }: InputRecord): StreamPart {
    const schema = "first" in fields ? startSchema : "last" in fields ? endSchema : appendSchema;
    const parsed = v.safeParse(schema, fields);
    if (!parsed.success) {
      const field = v.getDotPath(parsed.issues[0]);
      throw new InputProblem(firstLine, `is a line of a stream with an invalid "${field}"`);
    }
    const part = { ...parsed.output, kvStream: this.#prefix + parsed.output.kvStream };
    if ("first" in part && part.owner !== undefined) part.owner = this.#renames.owner(part.owner);
    const problem = this.#problemOf(part);
    if (problem !== null) throw new InputProblem(firstLine, problem);
    if ("first" in part) this.#open = { start: part, offset: part.first };
    else this.#open = "last" in part ? null : this.#open && { ...this.#open, offset: part.offset };
    return part;
  }

  #problemOf(part: StreamPart): string | null {
    const open = this.#open;
    if ("first" in part) {
      if (open !== null) return `comes before the last line of the stream ${this.#openName}`;
      if (part.ttlMs !== undefined && part.expiresAtMs !== undefined)
        return 'has both "ttlMs" and "expiresAtMs"';
      const problem = streamNameProblem(part.kvStream);
      return problem && `has a stream whose name ${problem}`;
    }
    const before = "last" in part ? part.last : part.after;
    if (open?.start.kvStream !== part.kvStream || open.offset !== before)
      return `does not continue the stream ${renderKey(part.kvStream)}, which needs all its lines in their order`;
    if ("last" in part) return null;
    if (!haveOneStart(before, part.offset) || part.offset <= before)
      return 'has an "offset" that does not follow its "after"';
    const read = transactionOfJson({ then: [appendJson(part, open.start)] });
    return read.ok ? null : `is wrong: ${read.detail.replace("then[0].", "")}`;
  }

  get #openName(): string {
    return renderKey(this.#open?.start.kvStream ?? "");
  }

  /** Call it at the end of the input. Throws an `InputProblem`. */
  requireWhole(): void {
    if (this.#open === null) return;
    const advice = "export again, or add --partial to import its first messages";
    throw new InputProblem(null, `lacks the last line of the stream ${this.#openName}; ${advice}`);
  }
}
