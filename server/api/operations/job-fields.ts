/** The fields of a new job in a request. Both the routes of jobs and transactions have them. */

import * as v from "valibot";
import { isOfQueue, retriesMax, retryMsDefault } from "../../state/commands/job-rows.ts";
import { valueBytesMax } from "../../state/commands/row.ts";
import { invalidValue, type Failure } from "../../store/failure.ts";
import { withTraits, type ValuesOf } from "../../store/field.ts";
import { parsePause, pauseForm } from "../../store/format/duration.ts";
import type { NewJob } from "../../store/jobs.ts";
import {
  contentTypeField,
  isKeyText,
  listField,
  pauseField,
  timeField,
  valueField,
} from "./common-fields.ts";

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

export const newJobFields = {
  value: valueField,
  contentType: v.optional(contentTypeField),
  delay: v.optional(pauseField),
  retry: v.nullish(pauses),
  keysIfFailed: v.nullish(
    withTraits(listField(v.unknown(), failedKeysMax), {
      jsonSchema: { type: "array", items: { type: "string" } },
    }),
  ),
};

/** Checks the fields of a job against each other. `prefix` leads to them within the body, such as `jobs[2].`. */
export function newJobOf(
  queue: string,
  { value, contentType, delay = 0, retry, keysIfFailed }: ValuesOf<typeof newJobFields>,
  prefix = "",
): NewJob | Failure {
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
  return { value, contentType: contentType ?? null, delayMs: delay, retryMs, keysIfFailed: keys };
}
