/**
 * The operations that change a value in place, in one log entry. So clients that change a key at the same time need no
 * lock and no retry. `in-place.ts` makes `POST /v1/kv/KEY?op=…` and the commands of them.
 */

import { Buffer } from "node:buffer";
import * as v from "valibot";
import type { HttpAnswer } from "../../api/http/answer.ts";
import { problemAnswer } from "../../api/http/problem.ts";
import { durationField, isNot, valueField } from "../../api/operations/common-fields.ts";
import type { HttpOperation } from "../../api/operations/operation.ts";
import { badRequest } from "../../store/failure.ts";
import { documented, needsWord, optionalField, withTraits } from "../../store/field.ts";
import { dateText, deadlineOf, noDeadlineGiven, parseDate } from "../../store/format/deadline.ts";
import {
  integerJson,
  rowOfJson,
  valueJson,
  valueOfJson,
  type JsonRow,
} from "../../store/format/json-row.ts";
import { reply } from "../../store/format/reply-forms.ts";
import { tableOf } from "../../store/format/row-text.ts";
import { renderValue } from "../../store/format/terminal-text.ts";
import { renderTime } from "../../store/format/time-text.ts";
import {
  dateBeside,
  dateField,
  dateFlag,
  dateFlagBeside,
  touchTtlField,
} from "../../api/operations/deadline-fields.ts";
import { definedIn, integerField } from "./fields.ts";
import { changeInPlace, inPlace } from "./in-place.ts";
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

const numberReply = (changed: JsonRow) => reply(String(changed.value), changed);

const numberWord = withTraits(integerField, {
  label: "NUMBER",
  missingWord: needsWord("a number after the key"),
  wrongWord: isNot("a 64-bit integer"),
});

const numberFlag = v.optional(
  withTraits(integerField, { label: "NUMBER", wordForm: "a 64-bit integer, such as -5" }),
);

const incr = inPlace({
  op: "incr",
  query: {
    by: optionalField(integerField, "the number to add. Default: 1."),
    min: optionalField(integerField, "409 if the result would be less."),
    max: optionalField(integerField, "409 if the result would be greater."),
    ttl: optionalField(durationField, "a key that it creates expires after this time."),
  },
  stored({ key, by = 1n, min = null, max = null, ttl }) {
    if (min !== null && max !== null && min > max) {
      return badRequest("`max` is less than `min`; exchange them", "max");
    }
    return { op: "incr", key, by, min, max, ...definedIn({ ttlMs: ttl }) };
  },
  answer: numberAnswer,
  command: {
    usage: "incr KEY [BY]",
    help: "Add to a number (default: 1) and show the result",
    example: "incr stock -1 --min 0",
    inShell: { help: "Add to a number (default: 1) and print the result" },
    fields: {
      by: v.optional(numberWord),
      min: numberFlag,
      max: numberFlag,
      ttl: v.optional(durationField),
    },
    words: ["by"],
    // Every version sends these bytes, so that an idempotency key matches.
    asRequest: ({ by = 1n, min, max, ttl }) => ({ by, min, max, ttl }),
    flags: {
      min: "Reject the change if the result is below this number",
      max: "Reject the change if the result is above this number",
      ttl: "Time to live of the key, if this command creates it",
    },
    check: ({ min, max }) =>
      min !== undefined && max !== undefined && min > max
        ? { at: "max", problem: ["--max is less than --min", "swap the two numbers"] }
        : null,
    reply: numberReply,
  },
});

const bound = (op: "max" | "min", effect: string, example: string) =>
  inPlace({
    op,
    query: { value: documented(integerField, "an integer.") },
    stored: ({ key, value }) => ({ op, key, value }),
    answer: numberAnswer,
    command: {
      help: `${effect} NUMBER`,
      example,
      inShell: { help: `${effect} <number>` },
      fields: { value: numberWord },
      words: ["value"],
      reply: numberReply,
    },
  });

const raise = bound("max", "Raise a number to at least", "max record 42");
const lower = bound("min", "Lower a number to at most", "min lowest -3");

const append = inPlace({
  op: "append",
  query: { value: optionalField(v.string(), "the text, if there is no body.") },
  takesBody: true,
  stored({ key, value }, body) {
    if (value !== undefined && body.byteLength > 0) {
      return badRequest("there is text in the body and in `value`; give one of them", "value");
    }
    return { op: "append", key, value: value === undefined ? body : Buffer.from(value) };
  },
  answer: ({ value, revision }, key) => changedAnswer(key, valueJson(value), revision),
  command: {
    help: "Append to the value of a key",
    example: "append log ' and more'",
    inShell: {
      usage: "append <key> [value]",
      help: "Append to a value: an argument, a file, or standard input (-)",
    },
    fields: { body: valueField },
    words: ["body"],
    reply: (changed) => reply(() => renderValue(valueOfJson(changed)), changed),
  },
});

const getdel = inPlace({
  op: "getdel",
  query: {},
  stored: ({ key }) => ({ op: "getdel", key }),
  answer: ({ row }, _, { revision, head }) =>
    row === null
      ? noKeyAnswer("nothing was deleted", revision)
      : deletedValueAnswer(row, revision, head),
  command: {
    help: "Show the value of a key and delete the key",
    example: "getdel job/7",
    inShell: { help: "Print the value of a key and delete the key" },
    fields: {},
    reply({ revision, ...deleted }, _, metadata) {
      const row = { ...rowOfJson({ ...deleted, revision }), ...metadata };
      const json = { ...deleted, deleted: 1, revision };
      return reply(() => renderValue(row.value), json, {
        table: () => tableOf([row]),
        bytes: row.value,
      });
    },
  },
});

const timeWord = withTraits(touchTtlField, {
  wrongWord: (command, text) =>
    typeof parseDate(text) === "number"
      ? ["a date needs a flag", `use --expires-at ${text}`]
      : isNot("a time")(command, text),
});

const touch = inPlace({
  op: "touch",
  query: {
    ttl: optionalField(touchTtlField, "the key expires after this time, or with `none` never."),
    expiresAt: optionalField(
      dateField,
      "the key expires at this date: ISO 8601 with a zone, or milliseconds since 1970.",
    ),
  },
  stored({ key, ttl, expiresAt }) {
    if ((ttl ?? expiresAt) === undefined) return badRequest(`\`ttl\` ${noDeadlineGiven}`, "ttl");
    if (ttl !== undefined && expiresAt !== undefined) return dateBeside("TTL");
    return { op: "touch", key, ...deadlineOf(ttl, expiresAt) };
  },
  answer: ({ row }, key, { revision }) =>
    row === null
      ? noKeyAnswer("it has no TTL to change", revision)
      : changedAnswer(key, valueJson(row.value), row.revision),
  command: {
    usage: "touch KEY [TIME]",
    help: "Set the time to live of a key; none removes it",
    example: "touch job/7 30s",
    inShell: {
      usage: "touch <key> [time]",
      help: "Set the deadline of a key; needs [time] or --ttl, or --expires-at",
    },
    fields: {
      time: v.optional(timeWord),
      ttl: v.optional(touchTtlField),
      expiresAt: v.optional(dateField),
    },
    words: ["time"],
    flags: { ttl: "The time, instead of a word after the key (none: no deadline)", ...dateFlag },
    check({ time, ttl, expiresAt }) {
      if (expiresAt !== undefined) {
        return (time ?? ttl) === undefined ? null : dateFlagBeside("a time to live");
      }
      return (time === undefined) === (ttl === undefined)
        ? { problem: ["touch needs exactly one time", "for example: touch job/7 30s"] }
        : null;
    },
    asRequest: ({ time, ttl, expiresAt }) => ({ ttl: time ?? ttl, expiresAt }),
    reply({ key, revision }, { time, ttl = time, expiresAt }) {
      const json = { key, revision, ...deadlineOf(ttl, expiresAt) };
      if (expiresAt !== undefined) return reply(`expires at ${dateText(expiresAt)}`, json);
      return reply(
        typeof ttl === "number" ? `expires in ${renderTime(ttl)}` : "does not expire",
        json,
      );
    },
  },
});

export const inPlaceOperations = [incr, raise, lower, append, getdel, touch];

export const changeOperation: HttpOperation = changeInPlace(inPlaceOperations);
