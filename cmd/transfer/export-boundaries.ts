/**
 * The *boundaries* by which an import knows that an export is whole. They are fields in the first and in the last line,
 * so each line has one key, or a part of a stream. An export without keys is a blank line, or a line with only the boundaries if it has indexes.
 * Exports of earlier releases have no boundaries, and pass.
 *
 * A file may have several exports, other lines between them, and any order of lines. It must not have fewer keys than its exports state.
 */

import * as v from "valibot";
import { counted } from "../../server/store/format/counted.ts";
import { InputProblem } from "./entry.ts";
import type { InputRecord } from "./json-records.ts";
import type { RecordFields } from "./record-fields.ts";

/** The last line of an export that cannot be completed. It is not JSON, so that no program takes the file for a whole one. */
export const incompleteLine = "kv export has failed here, and this file is incomplete\n";

const isInconsistent = v.optional(v.boolean());
const indexSchema = v.object({
  prefix: v.string(),
  fields: v.array(v.string()),
  flat: v.boolean(),
  unique: v.optional(v.boolean()),
});

const boundariesSchema = v.object({
  /** `after` is the value of `--after`. */
  kvExportStart: v.optional(v.object({ after: v.optional(v.string()), isInconsistent })),
  kvExportEnd: v.optional(
    v.object({
      keys: v.number(),
      streamLines: v.optional(v.number()),
      indexes: v.optional(v.array(indexSchema)),
      isInconsistent,
    }),
  ),
});

export type ExportBoundaries = v.InferOutput<typeof boundariesSchema>;
export type ExportedIndex = v.InferOutput<typeof indexSchema>;

export const hasBoundary = (fields: RecordFields): boolean =>
  "kvExportStart" in fields || "kvExportEnd" in fields;

export interface BoundaryOptions {
  /** Whether keys may be missing. */
  readonly isPartial: boolean;
  readonly acceptsLoss: boolean;
}

export class BoundaryReader {
  readonly indexes: ExportedIndex[] = [];
  readonly #options: BoundaryOptions;
  /** The number of starts minus the number of ends. */
  #open = 0;
  #keys = 0;
  #statedKeys = 0;
  #keysBeforeStart = 0;
  #hasStreams = false;
  #lastKey: unknown;

  constructor(options: BoundaryOptions) {
    this.#options = options;
  }

  /** Returns the record without its boundaries, or null if it has only boundaries. Throws an `InputProblem`. */
  read(record: InputRecord): InputRecord | null {
    if (!hasBoundary(record.fields)) return this.#counted(record);
    this.#add(record);
    const { kvExportStart: _start, kvExportEnd: _end, ...fields } = record.fields;
    return Object.keys(fields).length === 0 ? null : this.#counted({ ...record, fields });
  }

  #counted(record: InputRecord): InputRecord {
    this.#keys++;
    this.#lastKey = record.fields["key"];
    return record;
  }

  #add({ fields, firstLine }: InputRecord): void {
    const boundaries = v.safeParse(boundariesSchema, fields);
    if (!boundaries.success) {
      const problem = 'has an invalid "kvExportStart" or "kvExportEnd"; remove that field';
      throw new InputProblem(firstLine, `${problem}, and add --partial`);
    }
    const { kvExportStart: start, kvExportEnd: end } = boundaries.output;
    if ((start?.isInconsistent || end?.isInconsistent) && !this.#options.acceptsLoss) {
      throw new InputProblem(
        null,
        "is an export that may not be of one instant, so it can lose or repeat messages; export again, or add --accept-loss",
      );
    }
    if (start !== undefined) {
      const continues = this.#open > 0 && start.after === this.#lastKey;
      if (continues) this.#statedKeys += this.#keys - this.#keysBeforeStart;
      else this.#open++;
      this.#keysBeforeStart = this.#keys;
    }
    if (end === undefined) return;
    this.#open--;
    this.#statedKeys += end.keys + (end.streamLines ?? 0);
    this.#hasStreams ||= end.streamLines !== undefined;
    this.indexes.push(...(end.indexes ?? []));
  }

  /** Whether the records so far have the start of an export without its end. */
  get isOpen(): boolean {
    return this.#open > 0;
  }

  /** Call it at the end of the input. Throws an `InputProblem`. */
  requireWhole(): void {
    if (this.#options.isPartial) return;
    const advice = "export again, or add --partial to import only these keys";
    if (this.#open > 0) throw new InputProblem(null, `is an export that lacks its end; ${advice}`);
    if (this.#keys >= this.#statedKeys) return;
    const stated = this.#hasStreams
      ? counted(this.#statedKeys, "line", "lines")
      : counted(this.#statedKeys, "key", "keys");
    throw new InputProblem(null, `has only ${this.#keys} of the ${stated} of an export; ${advice}`);
  }
}
