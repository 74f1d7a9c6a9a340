/** The JSON of the operations on keys in a transaction (`server/store/format/transaction-json.ts`). */

import { Buffer } from "node:buffer";
import * as v from "valibot";
import { deletionProblem, queueChoices } from "../../../client/wire/deletion-rule.ts";
import {
  contentTypeField,
  durationField,
  textOrBase64,
  valueProperties,
} from "../../api/operations/common-fields.ts";
import { dateField, putTtlField, touchTtlField } from "../../api/operations/deadline-fields.ts";
import { afterEveryKey, compareKeys, type KeyRange } from "../../state/commands/key-range.ts";
import type { Row } from "../../state/commands/row.ts";
import { rangeRowsMax, type KeyOperation } from "../../state/commands/transaction.ts";
import type { LogOperations } from "../../state/keys/log-operation.ts";
import { badRequest } from "../../store/failure.ts";
import { countField, documented } from "../../store/field.ts";
import {
  deadlineOf,
  noDeadlineGiven,
  parseDate,
  parseTtl,
  ttlForm,
  type TtlWord,
} from "../../store/format/deadline.ts";
import { endReading, type Fields } from "../../store/format/json-fields.ts";
import { integerJson, rowJson, valueJson } from "../../store/format/json-row.ts";
import { backwardsProblem, rangeOf, type RowSelection } from "../../store/options.ts";
import { integerField, keyLeaseField } from "./fields.ts";
import { queuesField } from "../../api/operations/whole-deletion.ts";

type OperationOf<Op> = Extract<KeyOperation, { readonly op: Op }>;
type JsonOf<Op extends KeyOperation["op"]> = NonNullable<LogOperations<KeyOperation>[Op]["json"]>;

/** The `limit` of a range that does not name one. */
const rangeRowsDefault = 1_000;

const keyFields = textOrBase64("key");
const rangeFields = {
  ...textOrBase64("prefix"),
  ...textOrBase64("start"),
  ...textOrBase64("end"),
  limit: countField(1, rangeRowsMax),
};

const inBase64 = (bytes: Uint8Array): string => Buffer.from(bytes).toString("base64");

const msText = (ms: number | undefined): string | undefined =>
  ms === undefined ? undefined : `${ms}ms`;

const writeKey = ({ op, key }: { readonly op: string; readonly key: string }) => ({ op, key });

function writeRange({ op, range, limit }: OperationOf<"range" | "deleteRange">): object {
  // No valid key is as long as this end. Without an end, a range ends after the last key.
  const end = range.end === afterEveryKey ? undefined : range.end;
  return { op, start: range.start, end, limit: limit ?? undefined };
}

const rowResult = ({ row }: { readonly row: Row | null }) => row && rowJson(row);
const numberResult = ({ value }: { readonly value: bigint }) => ({ value: integerJson(value) });
const deletedResult = ({ deleted }: { readonly deleted: number }) => ({ deleted });
const revisionResult = ({ revision }: { readonly revision: number | null }) => ({ revision });

const extremeJson = (op: "max" | "min", place: number): JsonOf<"max"> => ({
  requests: {
    [op]: {
      place,
      fields: { ...keyFields, value: integerField },
      read: (fields) => ({ op, key: fields.key(), value: fields.integer("value") }),
    },
  },
  write: ({ key, value }) => ({ op, key, value: value.toString() }),
  result: numberResult,
});

const keyRequest = <Op extends "get" | "delete">(op: Op, place: number) => ({
  [op]: { place, fields: keyFields, read: (fields: Fields) => ({ op, key: fields.key() }) },
});

export const keyJson: {
  readonly [Op in Exclude<KeyOperation["op"], "holdDates" | "resumeDates">]: JsonOf<Op>;
} = {
  put: {
    requests: {
      put: {
        place: 1,
        fields: {
          ...keyFields,
          ...valueProperties,
          contentType: contentTypeField,
          ttl: putTtlField,
          lease: keyLeaseField,
          expiresAt: dateField,
        },
        read: readPut,
      },
    },
    write: ({ op, key, value, contentType, keepsDeadline, ttlMs, expiresAtMs, lease }) => ({
      op,
      key,
      valueBase64: inBase64(value),
      contentType: contentType ?? undefined,
      ttl: keepsDeadline ? "keep" : msText(ttlMs),
      expiresAt: expiresAtMs,
      lease,
    }),
    result: revisionResult,
  },
  get: { requests: keyRequest("get", 2), write: writeKey, result: rowResult },
  delete: { requests: keyRequest("delete", 3), write: writeKey, result: deletedResult },
  getdel: { write: writeKey, result: rowResult },
  revision: { write: writeKey, result: revisionResult },
  range: {
    requests: {
      range: {
        place: 4,
        fields: rangeFields,
        read: (fields) => ({
          op: "range",
          range: readRange(fields),
          limit: fields.count("limit", { ...limits, otherwise: rangeRowsDefault }),
        }),
      },
    },
    write: writeRange,
    result: ({ rows, more }) => ({ rows: rows.map(rowJson), ...(more && { more }) }),
  },
  deleteRange: {
    requests: {
      deleteRange: {
        place: 5,
        fields: {
          ...rangeFields,
          all: documented(
            v.boolean(),
            "Deletes all keys. Without it, an empty selection is rejected.",
          ),
          queues: queuesField,
        },
        read: (fields) => ({
          op: "deleteRange",
          range: readDeletedRange(fields),
          limit: fields.has("limit") ? fields.count("limit", limits) : null,
          ...readQueueChoice(fields),
        }),
      },
    },
    write: (deletion) => ({ ...writeRange(deletion), queues: deletion.addresses }),
    result: deletedResult,
  },
  incr: {
    requests: {
      incr: {
        place: 6,
        fields: {
          ...keyFields,
          by: integerField,
          min: integerField,
          max: integerField,
          ttl: durationField,
        },
        read: (fields) => readIncrement(fields),
      },
    },
    write({ op, key, by, min, max, ttlMs }) {
      const bounds = { min: min?.toString(), max: max?.toString() };
      return { op, key, by: by.toString(), ...bounds, ttl: msText(ttlMs) };
    },
    result: numberResult,
  },
  touch: {
    requests: {
      touch: {
        place: 7,
        fields: { ...keyFields, ttl: touchTtlField, expiresAt: dateField },
        read: (fields) => ({
          op: "touch",
          key: fields.key(),
          ...(readDeadline(fields, "none") ?? fields.fail("ttl", noDeadlineGiven)),
        }),
      },
    },
    write: ({ op, key, ttlMs, expiresAtMs: expiresAt }) =>
      expiresAt === undefined ? { op, key, ttl: msText(ttlMs) ?? "none" } : { op, key, expiresAt },
    result: rowResult,
  },
  max: extremeJson("max", 8),
  min: extremeJson("min", 9),
  append: {
    requests: {
      append: {
        place: 10,
        fields: { ...keyFields, ...valueProperties },
        read: (fields) => ({ op: "append", key: fields.key(), value: fields.value() }),
      },
    },
    write: ({ op, key, value }) => ({ op, key, valueBase64: inBase64(value) }),
    result: ({ value }) => valueJson(value),
  },
};

const limits = { min: 1, max: rangeRowsMax };

/** Without `key`, the key is a field. */
export function readIncrement(fields: Fields, key?: string): OperationOf<"incr"> {
  const bound = (name: string): bigint | null => (fields.has(name) ? fields.integer(name) : null);
  const by = fields.integer("by", 1n);
  const incr = {
    op: "incr",
    key: key ?? fields.key(),
    by,
    min: bound("min"),
    max: bound("max"),
  } as const;
  if (fields.has("expiresAt")) {
    fields.fail(
      "expiresAt",
      "is not a field of `incr`; use `ttl`, or a transaction with a `touch` after the `incr`",
    );
  }
  const ttlMs = fields.duration("ttl");
  return ttlMs === undefined ? incr : { ...incr, ttlMs };
}

function readPut(fields: Fields): OperationOf<"put"> {
  const contentType = fields.contentType();
  return readLifetime(fields, { op: "put", key: fields.key(), value: fields.value(), contentType });
}

/** Adds `ttl`, `expiresAt` or `lease` to a put. */
export function readLifetime(fields: Fields, put: OperationOf<"put">): OperationOf<"put"> {
  if (!fields.has("lease")) {
    const deadline = readDeadline(fields, "keep");
    return deadline === null ? put : { ...put, ...deadline };
  }
  if (fields.has("ttl")) fields.fail("lease", givenBeside("ttl"));
  if (fields.has("expiresAt")) fields.fail("expiresAt", givenBeside("lease"));
  return { ...put, lease: fields.count("lease", { min: 1, max: Number.MAX_SAFE_INTEGER }) };
}

const givenBeside = (other: string): string => `and \`${other}\` are both given; give one of them`;

/** Null if neither `ttl` nor `expiresAt` is given. */
function readDeadline(fields: Fields, word: TtlWord): ReturnType<typeof deadlineOf> | null {
  const ttl = fields.get("ttl");
  const expiresAt = fields.get("expiresAt");
  if (expiresAt === undefined) {
    if (ttl === undefined) return null;
    return deadlineOf(parseTtl(ttl, word) ?? fields.wrong("ttl", ttlForm(word)), undefined);
  }
  if (ttl !== undefined) fields.fail("expiresAt", givenBeside("ttl"));
  const date = parseDate(expiresAt);
  return typeof date === "number" ? { expiresAtMs: date } : fields.wrong("expiresAt", date.advice);
}

function readBounds(fields: Fields): RowSelection {
  const bound = (name: string): { [name: string]: string } =>
    fields.hasInAnyForm(name) ? { [name]: fields.key(name, true) } : {};
  return { ...bound("prefix"), ...bound("start"), ...bound("end") };
}

function readQueueChoice(fields: Fields): Pick<OperationOf<"deleteRange">, "addresses"> {
  const given = fields.get("queues");
  if (given === undefined) return {};
  const addresses = queueChoices.find((each) => each === given);
  return { addresses: addresses ?? fields.wrong("queues", '"keep" or "delete"') };
}

function readDeletedRange(fields: Fields): KeyRange {
  const selection = readBounds(fields);
  const all = fields.boolean("all", false);
  const problem = deletionProblem({ ...selection, all }, { all: '`"all": true`' });
  if (problem === null) return all ? rangeOf({}) : readRange(fields, selection);
  const detail = `in \`${fields.path("")}\`, ${problem.detail}`;
  return endReading(badRequest(detail, fields.path(problem.field)));
}

/** `prefix`, `start` and `end`: any of them, and at least one. */
function readRange(fields: Fields, selection = readBounds(fields)): KeyRange {
  const { start, end } = selection;
  if (Object.keys(selection).length === 0)
    fields.fail("prefix", "is missing; give `prefix`, `start` or `end`");
  if (start !== undefined && end !== undefined && compareKeys(start, end) > 0) {
    fields.fail("end", backwardsProblem(end));
  }
  return rangeOf(selection);
}
