/**
 * The operations that change a value in place, in one log entry. So clients that change a key at the same time need no
 * lock and no retry. `in-place.ts` makes `POST /v1/kv/KEY?op=…` of them.
 */

import { Buffer } from "node:buffer";
import * as v from "valibot";
import type { HttpAnswer } from "../../api/http/answer.ts";
import { problemAnswer } from "../../api/http/problem.ts";
import { durationField } from "../../api/operations/common-fields.ts";
import { documented } from "../../api/operations/field.ts";
import { badRequest } from "../../store/failure.ts";
import { durationForm } from "../../store/format/duration.ts";
import { integerJson, valueJson } from "../../store/format/json-row.ts";
import { definedIn, integerField } from "./fields.ts";
import { inPlace } from "./in-place.ts";
import { deletedValueAnswer } from "./key.ts";

/** `revision` is that of the row. */
const changedAnswer = (key: string, value: object, revision: number): HttpAnswer => ({
  status: 200,
  headers: {
    "Content-Type": "application/json",
    "X-Content-Type-Options": "nosniff",
    ETag: `"${revision}"`,
    "X-KV-Revision": String(revision),
  },
  body: JSON.stringify({ key, ...value, revision }),
});

const numberAnswer = (row: { readonly value: bigint; readonly revision: number }, key: string) =>
  changedAnswer(key, { value: integerJson(row.value) }, row.revision);

const noKeyAnswer = (consequence: string, revision: number): HttpAnswer =>
  problemAnswer(
    { ok: false, code: "not_found", detail: `the key does not exist, so ${consequence}` },
    { write: true, headers: { "X-KV-Revision": String(revision) } },
  );

const incr = inPlace({
  op: "incr",
  query: {
    by: documented(v.optional(integerField), "the number to add. Default: 1."),
    min: documented(v.optional(integerField), "409 if the result would be less."),
    max: documented(v.optional(integerField), "409 if the result would be greater."),
    ttl: documented(v.optional(durationField), "a key that it creates expires after this time."),
  },
  stored({ key, by = 1n, min = null, max = null, ttl }) {
    if (min !== null && max !== null && min > max) {
      return badRequest("`max` is less than `min`; exchange them", "max");
    }
    return { op: "incr", key, by, min, max, ...definedIn({ ttlMs: ttl }) };
  },
  answer: numberAnswer,
});

const bound = (op: "max" | "min") =>
  inPlace({
    op,
    query: { value: documented(integerField, "an integer.") },
    stored: ({ key, value }) => ({ op, key, value }),
    answer: numberAnswer,
  });

const append = inPlace({
  op: "append",
  query: { value: documented(v.optional(v.string()), "the text, if there is no body.") },
  takesBody: true,
  stored({ key, value }, body) {
    if (value !== undefined && body.byteLength > 0) {
      return badRequest("there is text in the body and in `value`; give one of them", "value");
    }
    return { op: "append", key, value: value === undefined ? body : Buffer.from(value) };
  },
  answer: ({ value, revision }, key) => changedAnswer(key, valueJson(value), revision),
});

const getdel = inPlace({
  op: "getdel",
  query: {},
  stored: ({ key }) => ({ op: "getdel", key }),
  answer: ({ row }, _, revision) =>
    row === null ? noKeyAnswer("nothing was deleted", revision) : deletedValueAnswer(row, revision),
});

const touch = inPlace({
  op: "touch",
  query: { ttl: documented(v.optional(durationField), "the key expires after this time.") },
  stored: ({ key, ttl }) =>
    ttl === undefined
      ? badRequest(`\`ttl\` is missing; use ${durationForm}`, "ttl")
      : { op: "touch", key, ttlMs: ttl },
  answer: ({ row }, key, revision) =>
    row === null
      ? noKeyAnswer("it has no TTL to change", revision)
      : changedAnswer(key, valueJson(row.value), row.revision),
});

export const inPlaceOperations = [incr, bound("max"), bound("min"), append, getdel, touch];
