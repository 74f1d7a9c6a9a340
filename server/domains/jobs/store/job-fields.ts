/** The fields of a new job in a request. Both the routes of jobs and transactions have them. */

import { Buffer } from "node:buffer";
import * as v from "valibot";
import { traceparentForm } from "../../../../client/wire/traceparent.ts";
import { isOfQueue, priorityMax, retriesMax, retryMsDefault } from "../state/job-rows.ts";
import { valueBytesMax } from "../../../state/commands/row.ts";
import { idEnds } from "../state/reused-ids.ts";
import { badRequest, invalidValue, type Failure } from "../../../store/failure.ts";
import {
  countField,
  optionalField,
  parsedBy,
  withTraits,
  type ValuesOf,
} from "../../../store/field.ts";
import { parsePause, pauseForm } from "../../../store/format/duration.ts";
import { dateForm } from "../../../store/format/deadline.ts";
import { parseTimePoint } from "../../../store/format/time-point.ts";
import type { NewJob } from "./job-port.ts";
import {
  contentTypeField,
  durationField,
  isKeyText,
  listField,
  pauseField,
  timeField,
  valueField,
} from "../../../api/operations/common-fields.ts";

const pauses = withTraits(
  listField(timeField(parsePause, `a JSON array; each element is ${pauseForm}`), retriesMax),
  {
    label: "LIST",
    wordForm: "times with commas, such as 1s,10s,1m",
    fromText: (text) => text.split(","),
    toWire: (list) => list.map((ms) => `${ms}ms`),
  },
);

/** Maximum number of keys that get the value of a failed job. */
const failedKeysMax = 16;

/** Maximum length of the id of a job in UTF-8. */
export const jobIdBytesMax = 256;
/** The id that a program has chosen stays taken for this time after the end of its job. */
const keepIdMsDefault = 86_400_000;
const groupMaxMax = 10_000;
export const atMsMax = Date.UTC(5_000, 0);

/** An id, or the name of a schedule. */
export const jobNameField = (bytesMax: number, label: string) =>
  withTraits(
    v.message(
      v.pipe(
        v.string(),
        v.check(
          (text) =>
            text.isWellFormed() && Buffer.byteLength(text) <= bytesMax && /^\P{Cc}+$/u.test(text),
        ),
      ),
      `a text of 1 to ${bytesMax} bytes without control characters`,
    ),
    { label, jsonSchema: { type: "string", minLength: 1, maxLength: bytesMax } },
  );

export const jobIdField = jobNameField(jobIdBytesMax, "ID");
export const jobGroupField = jobNameField(jobIdBytesMax, "NAME");

const priorityField = withTraits(countField(-priorityMax, priorityMax), {
  label: "N",
  fromText: (text) => (/^-?\d{1,16}$/.test(text) ? Number(text) : text),
});

/** A number that is too small for milliseconds of this century is rejected, because its job would be due at once. */
function wallTimeOf(input: string | number): number | null {
  const text = String(input);
  const ms = parseTimePoint(text) ?? 0;
  return ms >= (/^\d+$/.test(text) ? 1e11 : 1) && ms <= atMsMax ? ms : null;
}

export const wallTimeField = withTraits(
  parsedBy(v.union([v.string(), v.number()]), wallTimeOf, dateForm),
  {
    label: "DATE",
    toWire: (ms) => new Date(ms).toISOString(),
    jsonSchema: { oneOf: [{ type: "string", format: "date-time" }, { type: "integer" }] },
  },
);

/** The fields that a schedule has too. */
export const jobContentFields = {
  value: valueField,
  contentType: v.optional(contentTypeField),
  retry: v.nullish(pauses),
  keysIfFailed: v.nullish(
    withTraits(listField(v.unknown(), failedKeysMax), {
      jsonSchema: { type: "array", items: { type: "string" } },
    }),
  ),
  priority: optionalField(
    priorityField,
    "Due jobs with a higher priority are taken first. Default: 0.",
  ),
  keepResult: optionalField(durationField, "The result of the job is kept for this time."),
};

export const newJobFields = {
  value: jobContentFields.value,
  contentType: jobContentFields.contentType,
  delay: v.optional(pauseField),
  retry: jobContentFields.retry,
  keysIfFailed: jobContentFields.keysIfFailed,
  id: optionalField(jobIdField, "If the id is taken, no job is added."),
  priority: jobContentFields.priority,
  at: optionalField(wallTimeField, "The wall time at which the job is due, in place of `delay`."),
  keepId: optionalField(
    pauseField,
    "The id stays taken for this time after the job has ended. Default with `id`: 1d.",
  ),
  keepResult: jobContentFields.keepResult,
  idUntil: optionalField(
    withTraits(v.picklist(idEnds, idEnds.join(" or ")), { label: "EVENT" }),
    "The id is free again when a worker has `taken` the job, or when the job has `ended`, also by a failure.",
  ),
  group: optionalField(
    jobGroupField,
    "The groups of a queue take turns, and the jobs of a group are taken in the order of adding. Not with `delay`, `at` or `priority`.",
  ),
  groupMax: optionalField(
    withTraits(countField(1, groupMaxMax), { label: "N" }),
    "The job starts only while fewer earlier jobs of its group are unfinished. With 1, they run one after the other.",
  ),
  traceparent: optionalField(
    parsedBy(
      v.string(),
      (text) => (traceparentForm.test(text) ? text : null),
      "a traceparent of W3C Trace Context, with the version 00",
    ),
    "The span that adds the job, in the form of W3C Trace Context. Workers get it with the job.",
  ),
};

/** A group has one order, so no option may give a job another place. */
function jobGroupProblem(
  { group, groupMax, delay, at, priority }: Partial<ValuesOf<typeof newJobFields>>,
  prefix: string,
): Failure | null {
  if (group === undefined) {
    const field = `${prefix}groupMax`;
    return groupMax === undefined
      ? null
      : badRequest(`\`${field}\` limits a group; give a \`group\` too`, field);
  }
  const name = delay ? "delay" : at !== undefined ? "at" : priority ? "priority" : null;
  if (name === null) return null;
  const detail = `the jobs of a group are taken in the order of adding; leave out \`${prefix}${name}\` or \`${prefix}group\``;
  return badRequest(detail, prefix + name);
}

/** Checks the fields of a job against each other. `prefix` leads to them within the body, such as `jobs[2].`. */
export function newJobOf(
  queue: string,
  fields: ValuesOf<typeof jobContentFields> & Partial<ValuesOf<typeof newJobFields>>,
  prefix = "",
): NewJob | Failure {
  const { value, contentType, delay, retry, keysIfFailed, at } = fields;
  if (at !== undefined && delay !== undefined) {
    const detail = `\`${prefix}at\` and \`${prefix}delay\` are both given; give one of them`;
    return badRequest(detail, `${prefix}at`);
  }
  const problem = jobGroupProblem(fields, prefix);
  if (problem !== null) return problem;
  const { id, idUntil, priority, keepResult, group, groupMax } = fields;
  if (idUntil !== undefined && (id === undefined || (fields.keepId ?? 0) > 0)) {
    const advice = id === undefined ? "give an `id` too" : "leave out `keepId`";
    return badRequest(
      `\`${prefix}idUntil\` frees the id of the job; ${advice}`,
      `${prefix}idUntil`,
    );
  }
  const field = `${prefix}keysIfFailed`;
  const keys = keysIfFailed ?? [];
  const isOwn = (key: unknown): key is string =>
    typeof key === "string" && key.isWellFormed() && isKeyText(key) && isOfQueue(queue, key);
  if (!keys.every(isOwn)) {
    return invalidValue(field, keys, `a JSON array of keys that begin with ${queue}/`);
  }
  if (value.byteLength * keys.length > valueBytesMax) {
    const detail = `\`${field}\` are too many for this value: together they would get more than ${valueBytesMax} bytes`;
    return { ok: false, code: "too_large", detail, field };
  }
  const retryMs = retry === undefined ? retryMsDefault : (retry ?? []);
  const delayMs = delay ?? 0;
  const plain = { value, contentType: contentType ?? null, delayMs, retryMs, keysIfFailed: keys };
  const { traceparent } = fields;
  const job = traceparent === undefined ? plain : { ...plain, traceparent };
  const { keepId = id === undefined || idUntil ? undefined : keepIdMsDefault } = fields;
  if ((id ?? at ?? keepId ?? keepResult ?? group) === undefined && !priority) return job;
  return {
    ...job,
    options: {
      id,
      idUntil,
      priority,
      atMs: at,
      keepIdMs: keepId,
      keepResultMs: keepResult,
      group,
      groupMax,
    },
  };
}
