/** The fields of a new job in a request, and its flags. They follow from the table in `client/wire/job-options.ts`. */

import { Buffer } from "node:buffer";
import * as v from "valibot";
import {
  atMsMax,
  atMsMin,
  bothNamesText,
  jobNameBytesMax,
  jobOptionsInOrder,
  type JobOption,
  type JobOptionName,
  type JobOptionTable,
  type JobOptionWith,
} from "../../../../client/wire/job-options.ts";
import { traceparentForm } from "../../../../client/wire/traceparent.ts";
import { isOfQueue, retryMsDefault } from "../state/job-rows.ts";
import { valueBytesMax } from "../../../state/commands/row.ts";
import { unreachable } from "../../../base/assert.ts";
import { badRequest, invalidValue, type Failure } from "../../../store/failure.ts";
import {
  countField,
  optionalField,
  parsedBy,
  withTraits,
  type Field,
  type ValuesOf,
} from "../../../store/field.ts";
import { parsePause, pauseForm } from "../../../store/format/duration.ts";
import { dateForm } from "../../../store/format/deadline.ts";
import { parseTimePoint } from "../../../store/format/time-point.ts";
import type { FurtherName, NewJob, OptionValue } from "./job-port.ts";
import { heldNameOf } from "./new-jobs.ts";
import {
  contentTypeField,
  durationField,
  isKeyText,
  listField,
  pauseField,
  timeField,
  valueField,
} from "../../../api/operations/common-fields.ts";

const pausesField = (lengthMax: number) =>
  withTraits(
    listField(timeField(parsePause, `a JSON array; each element is ${pauseForm}`), lengthMax),
    {
      label: "LIST",
      wordForm: "times with commas, such as 1s,10s,1m",
      fromText: (text) => text.split(","),
      toWire: (list) => list.map((ms) => `${ms}ms`),
    },
  );

/** The id that a program has chosen stays taken for this time after the end of its job. */
const keepIdMsDefault = 86_400_000;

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

export const jobIdField = jobNameField(jobNameBytesMax, "ID");
export const jobGroupField = jobNameField(jobNameBytesMax, "NAME");

const signedText = (text: string) => (/^-?\d{1,16}$/.test(text) ? Number(text) : text);

/** A number that is too small for milliseconds of this century is rejected, because its job would be due at once. */
function wallTimeOf(input: string | number): number | null {
  const text = String(input);
  const ms = parseTimePoint(text) ?? 0;
  return ms >= (/^\d+$/.test(text) ? atMsMin : 1) && ms <= atMsMax ? ms : null;
}

export const wallTimeField = withTraits(
  parsedBy(v.union([v.string(), v.number()]), wallTimeOf, dateForm),
  {
    label: "DATE",
    toWire: (ms) => new Date(ms).toISOString(),
    jsonSchema: { oneOf: [{ type: "string", format: "date-time" }, { type: "integer" }] },
  },
);

function fieldOfForm(option: JobOption): Field {
  switch (option.kind) {
    case "contentType":
      return contentTypeField;
    case "pause":
      return pauseField;
    case "duration":
      return durationField;
    case "date":
      return wallTimeField;
    case "pauses":
      return pausesField(option.lengthMax);
    case "keys":
      return withTraits(listField(v.unknown(), option.lengthMax), {
        jsonSchema: { type: "array", items: { type: "string" } },
      });
    case "name":
      return jobNameField(jobNameBytesMax, option.label);
    case "choice": {
      const { choices, label } = option;
      return withTraits(v.picklist(choices, choices.join(" or ")), { label });
    }
    case "count": {
      const { min, max } = option;
      const traits = { label: "N", ...(min < 0 && { fromText: signedText }) };
      return withTraits(countField(min, max), traits);
    }
    default:
      return unreachable(option);
  }
}

function fieldOf(option: JobOption): Field {
  const field = fieldOfForm(option);
  if (option.description !== undefined) return optionalField(field, option.description);
  return "lengthMax" in option ? v.nullish(field) : v.optional(field);
}

type OptionFields = {
  readonly [Name in FurtherName]: Field<OptionValue<JobOptionTable[Name]> | undefined>;
} & {
  readonly contentType: Field<string | undefined>;
  readonly delay: Field<number | undefined>;
  readonly retry: Field<number[] | null | undefined>;
  readonly keysIfFailed: Field<unknown[] | null | undefined>;
};

const fieldsOf = <Name extends JobOptionName>(options: readonly JobOption[]) =>
  Object.fromEntries(options.map((each) => [each.name, fieldOf(each)])) as Pick<OptionFields, Name>;

const flagsOf = (options: readonly JobOption[]): Readonly<Record<string, string>> =>
  Object.fromEntries(options.flatMap(({ name, help }) => (help ? [[name, help]] : [])));

const allOptions = jobOptionsInOrder();
const ofSchedules = allOptions.filter(({ isOfSchedules }) => isOfSchedules);

export const newJobFlags = flagsOf(allOptions);
export const scheduledJobFlags = flagsOf(ofSchedules);

export const scheduledJobFields = {
  value: valueField,
  ...fieldsOf<JobOptionWith<{ isOfSchedules: true }>>(ofSchedules),
};

export const newJobFields = {
  value: valueField,
  ...fieldsOf<JobOptionName>(allOptions),
  traceparent: optionalField(
    parsedBy(
      v.string(),
      (text) => (traceparentForm.test(text) ? text : null),
      "a traceparent of W3C Trace Context, with the version 00",
    ),
    "The span that adds the job, in the form of W3C Trace Context. Workers get it with the job.",
  ),
};

/** The options of `NewJob.options`, in their order in the JSON of a transaction. */
const furtherOptions = jobOptionsInOrder("id", "priority", "at", "idUntil")
  .filter(({ isBasic, standsFor }) => !isBasic && standsFor === undefined)
  .map((option) => ({
    name: option.name,
    kind: option.kind,
    heldName: heldNameOf(option),
    alias: allOptions.find(({ standsFor }) => standsFor === option.name),
  }));

/** A group has one order, so no job may have a priority. */
function jobGroupProblem(
  { group, groupMax, priority }: Partial<ValuesOf<typeof newJobFields>>,
  prefix: string,
): Failure | null {
  if (group === undefined) {
    const field = `${prefix}groupMax`;
    return groupMax === undefined
      ? null
      : badRequest(`\`${field}\` limits a group; give a \`group\` too`, field);
  }
  if (!priority) return null;
  const detail = `the jobs of a group are taken in the order of adding; leave out \`${prefix}priority\` or \`${prefix}group\``;
  return badRequest(detail, `${prefix}priority`);
}

/** Checks the fields of a job against each other. `prefix` leads to them within the body, such as `jobs[2].`. */
export function newJobOf(
  queue: string,
  fields: ValuesOf<typeof scheduledJobFields> & Partial<ValuesOf<typeof newJobFields>>,
  prefix = "",
): NewJob | Failure {
  const { value, contentType, delay, retry, keysIfFailed, at } = fields;
  if (at !== undefined && delay !== undefined) {
    const detail = `\`${prefix}at\` and \`${prefix}delay\` are both given; give one of them`;
    return badRequest(detail, `${prefix}at`);
  }
  const problem = jobGroupProblem(fields, prefix);
  if (problem !== null) return problem;
  const { id, idUntil } = fields;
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
  const options: Record<string, unknown> = {};
  let isPlain = true;
  for (const { name, heldName, alias } of furtherOptions) {
    const ofAlias = alias && fields[alias.name];
    if (alias && ofAlias !== undefined && fields[name] !== undefined)
      return badRequest(bothNamesText(alias, prefix), prefix + alias.name);
    const given = ofAlias ?? fields[name];
    if (given === undefined) continue;
    options[heldName] = given;
    isPlain &&= name === "priority" && given === 0;
  }
  if (isPlain) return job;
  if (id !== undefined && idUntil === undefined) options["keepIdMs"] ??= keepIdMsDefault;
  return { ...job, options };
}

/** The JSON that `newJobFields` reads. Its bytes must not change, because a node binds an idempotency key to them. */
export function jobJsonOf({ options = {}, ...job }: NewJob): object {
  const json: Record<string, unknown> = {
    valueBase64: Buffer.from(job.value).toString("base64"),
    contentType: job.contentType ?? undefined,
    delay: options.atMs === undefined ? `${job.delayMs}ms` : undefined,
    retry: job.retryMs.map((ms) => `${ms}ms`),
    keysIfFailed: job.keysIfFailed,
  };
  for (const { name, kind, heldName } of furtherOptions) {
    const value = options[heldName];
    if (value === undefined) continue;
    if (kind === "date") json[name] = new Date(value).toISOString();
    else json[name] = kind === "pause" || kind === "duration" ? `${value}ms` : value;
  }
  return { ...json, traceparent: job.traceparent };
}
