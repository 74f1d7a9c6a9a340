/** The fields that several operations on keys have. */

import { Buffer } from "node:buffer";
import * as v from "valibot";
import {
  deletedSchema,
  etagHeaders,
  revisionHeaders,
  writtenKind,
} from "../../api/operations/answer-kinds.ts";
import { isKeyText } from "../../api/operations/common-fields.ts";
import { recencyFields, revisionField } from "../../api/operations/read-fields.ts";
import type { ShardConcern } from "../../api/operations/shard-concern.ts";
import { parseInteger } from "../../state/commands/integer.ts";
import { compareKeys } from "../../state/commands/key-range.ts";
import { keyBytesMax } from "../../state/commands/row.ts";
import { badRequest, type Result } from "../../store/failure.ts";
import {
  documented,
  optionalField,
  parsedBy,
  positiveField,
  refusedIf,
  withTraits,
  type ValuesOf,
} from "../../store/field.ts";
import { keyOfPath } from "../../store/format/key-path.ts";
import { backwardsProblem, type RowSelection } from "../../store/options.ts";

// ------------------------------------------------------------------ which keys

export const keySegment = withTraits(
  documented(
    v.string(),
    "The rest of the path, including slashes, percent-decoded once. Write a last segment `:` as `%3A`.",
  ),
  {
    jsonSchema: { type: "string", minLength: 1, maxLength: keyBytesMax },
    segment: "rest",
    isCheckedFirst: true,
    fromPath(path) {
      const read = keyOfPath(path);
      return read.ok ? { ok: true, value: read.key } : read;
    },
  },
);

/** A key in a query. */
export const keyParameter = (description: string) =>
  v.pipe(
    documented(v.string("a key"), description),
    refusedIf(
      (text) => !isKeyText(text),
      (name) =>
        badRequest(`\`key\` is not a valid key; use 1 to ${keyBytesMax} bytes without NUL`, name),
    ),
  );

const boundField = (bytesMax: number, description: string) =>
  v.optional(
    v.pipe(
      documented(v.string(), description),
      refusedIf(
        (text) => text.includes("\0"),
        (name) => badRequest(`\`${name}\` contains a NUL byte, but no key does; remove it`, name),
      ),
      refusedIf(
        (text) => Buffer.byteLength(text) > bytesMax,
        (name) =>
          badRequest(`\`${name}\` is longer than any key; use at most ${bytesMax} bytes`, name),
      ),
    ),
  );

/** The parameters that select keys for a listing, a deletion or a watch. */
export const selectionFields = {
  prefix: boundField(keyBytesMax, "Only keys that begin with this text."),
  start: boundField(keyBytesMax, "Only keys from this one on."),
  // A range can end directly after the longest key.
  end: boundField(keyBytesMax + 1, "Only keys before this one."),
};

type SelectionValues = ValuesOf<typeof selectionFields>;

export const isBackwards = ({ start, end }: Omit<SelectionValues, "prefix">): boolean =>
  start !== undefined && end !== undefined && compareKeys(start, end) > 0;

export function selectionIn(values: SelectionValues): Result<{ readonly selection: RowSelection }> {
  if (isBackwards(values)) return badRequest(`\`end\` ${backwardsProblem(values.end)}`, "end");
  const { prefix, start, end } = values;
  return { ok: true, selection: definedIn({ prefix, start, end }) };
}

/** The `shardBy` of an operation with `selectionFields`. */
export function bySelection(values: SelectionValues): ShardConcern {
  const selected = selectionIn(values);
  return selected.ok ? { selection: selected.selection } : selected;
}

/** Leaves out the properties without a value. */
export const definedIn = <Given extends object>(given: Given) =>
  Object.fromEntries(Object.entries(given).filter(([, value]) => value !== undefined)) as {
    [Name in keyof Given]?: Exclude<Given[Name], undefined>;
  };

// ------------------------------------------------------------------ at which revision

/** The parameters of all reads of keys. */
export const keyReadFields = {
  ...recencyFields,
  revision: optionalField(revisionField, "Reads the data as it was at this revision."),
};

export const beyondHistory = {
  410: "The history of each replica that responds begins after `revision`, at `oldestRevision` or later.",
};

// ------------------------------------------------------------------ how long a key lives

export const keyLeaseField = positiveField("the `id` that POST /v1/leases has returned");

// ------------------------------------------------------------------ values and answers

export const integerField = withTraits(
  parsedBy(v.string(), parseInteger, "a decimal integer of 64 bits"),
  {
    component: "Integer",
    jsonSchema: {
      description: "An integer of 64 bits. It is a string if a double cannot represent it exactly.",
      oneOf: [{ type: "integer" }, { type: "string", pattern: "^-?[0-9]{1,19}$" }],
    },
  },
);

export const writtenHeaders = { ...etagHeaders, ...revisionHeaders };

export const deletedKind = writtenKind("The number of deleted keys.", deletedSchema);
