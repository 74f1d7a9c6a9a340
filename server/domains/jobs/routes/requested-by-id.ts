/** The operations `signalJob` and `cancelJob` in the transaction of a request. They become those of `../state/jobs-by-id.ts`. */

import { Buffer } from "node:buffer";
import * as v from "valibot";
import { stepsBytesMax, stepValueBytesMax } from "../../../../client/wire/step-records.ts";
import { objectValues } from "../../../api/operations/input.ts";
import type {
  RequestedOperation,
  RequestedTransaction,
  TranslatedOperations,
} from "../../../api/operations/requested-transaction.ts";
import { badRequest, notApplied, type Failure } from "../../../store/failure.ts";
import { optionalField, type ValuesOf } from "../../../store/field.ts";
import { endReading, Fields } from "../../../store/format/json-fields.ts";
import { parseRequestJson } from "../../../store/format/request-json.ts";
import type { CancelById } from "../state/jobs-by-id.ts";
import { lineOf } from "../state/step-pages.ts";
import { jobIdField } from "../store/job-fields.ts";
import { readQueue } from "../store/requested-jobs.ts";
import { stepNameField, valueProblem } from "../store/step-fields.ts";
import { valueJsonIn } from "./signal-value.ts";

const signalFields = {
  queue: v.string(),
  id: jobIdField,
  name: stepNameField,
  value: optionalField(
    v.string("a string with JSON"),
    "As JSON in a string. If no job with the id waits, runs or has failed, or if its wait has timed out, the whole transaction fails.",
  ),
};

const cancelFields = {
  queue: v.string(),
  id: jobIdField,
  children: optionalField(
    v.boolean("true or false"),
    "With `false`, the children of the job continue. Default: its descendants are cancelled after the commit.",
  ),
};

type RequestedSignal = { readonly op: "signalJob" } & ValuesOf<typeof signalFields>;
type RequestedCancel = { readonly op: "cancelJob" } & ValuesOf<typeof cancelFields>;

declare module "../../../api/operations/requested-transaction.ts" {
  interface RequestedOperations {
    readonly jobsById: RequestedSignal | RequestedCancel;
  }
}

export const requestedById: TranslatedOperations<RequestedSignal | RequestedCancel> = {
  signalJob: {
    purpose: "signals a job",
    fields: signalFields,
    read(json, path) {
      readQueue(new Fields(json, path));
      const read = objectValues({ op: v.literal("signalJob"), ...signalFields }, json, path);
      if (!read.ok) return endReading(read);
      const problem = valueProblem(read.values.value, `${path}.value`);
      return problem === null ? read.values : endReading(problem);
    },
    write: ({ op, queue, id, name, value }) => ({ op, queue, id, name, value }),
    line: ({ first }) => (first === true ? "signalled" : "the job has an earlier signal"),
  },
  cancelJob: {
    purpose: "cancels a job",
    fields: cancelFields,
    read(json, path) {
      readQueue(new Fields(json, path));
      const read = objectValues({ op: v.literal("cancelJob"), ...cancelFields }, json, path);
      return read.ok ? read.values : endReading(read);
    },
    write: ({ op, queue, id, children }) => ({ op, queue, id, children }),
    line: ({ cancelled }) => (cancelled === true ? "cancelled" : "not cancelled: no such job"),
  },
};

const isSignal = (each: RequestedOperation): each is RequestedSignal => each.op === "signalJob";

/** The log has an operation of this name too, which has a token. */
const isCancel = (each: RequestedOperation): each is RequestedCancel =>
  each.op === "cancelJob" && "id" in each;

/** The node parses these values, and the limit on the values in a body does not count them. */
export function checkSignals(fields: Fields, { then, otherwise }: RequestedTransaction): void {
  const values = [...then, ...otherwise].filter(isSignal).map(({ value = "" }) => value);
  const bytes = values.reduce((sum, value) => sum + Buffer.byteLength(value), 0);
  if (bytes <= stepsBytesMax) return;
  const detail = `has signals of ${bytes} bytes; send at most ${stepsBytesMax} in one transaction`;
  fields.fail("then", detail, "too_large");
}

/** The value as `POST QUEUE/signal` stores it. Null if that request would reject it. */
function storedValue(json: string): string | null {
  const isValid = parseRequestJson(Buffer.from(json), { valuesMax: stepValueBytesMax }).ok;
  // The parser drops a byte order mark, and the text of a lone surrogate is lost in its bytes.
  const isPlain = json.isWellFormed() && !json.startsWith("\uFEFF");
  return isValid && isPlain ? (valueJsonIn(`{"value":${json}}`) ?? null) : null;
}

type RequestFacts = Pick<CancelById, "wallMs" | "writable">;

function loggedForm(
  each: RequestedOperation,
  { wallMs, writable }: RequestFacts,
): RequestedOperation {
  if (isCancel(each)) {
    const { queue, id, children = true } = each;
    return { op: "cancelById", queue, id, children, wallMs, writable: children ? writable : null };
  }
  if (!isSignal(each)) return each;
  const { queue, id, name, value } = each;
  const line = lineOf({ kind: "signal", name, at: 0, storedMs: wallMs, value });
  return { op: "signalById", queue, id, line };
}

/** Replaces each `signalJob` and `cancelJob` by its operation for the log. */
export const withOperationsById = (
  sent: RequestedTransaction,
  facts: RequestFacts,
): RequestedTransaction => ({
  ...sent,
  then: sent.then.map((each) => loggedForm(each, facts)),
  otherwise: sent.otherwise.map((each) => loggedForm(each, facts)),
});

export const namesJobs = ({ then, otherwise }: RequestedTransaction): boolean =>
  [then, otherwise].some((side) => side.some((each) => isSignal(each) || isCancel(each)));

/** Checks the values of the signals. `prefix` leads to the transaction within the body. */
export function checkedById(
  sent: RequestedTransaction,
  prefix: string,
): RequestedTransaction | Failure {
  const sides = { then: [...sent.then], else: [...sent.otherwise] };
  for (const [name, side] of Object.entries(sides))
    for (const [at, each] of side.entries()) {
      if (!isSignal(each) || each.value === undefined) continue;
      const [value, field] = [storedValue(each.value), `${prefix}${name}[${at}].value`];
      const detail = `\`${field}\` is not JSON in a string, is nested too deeply, or has a number above 1e308; write a text as "\\"yes\\""`;
      if (value === null) return notApplied(badRequest(detail, field));
      side[at] = { ...each, value };
    }
  return { ...sent, then: sides.then, otherwise: sides.else };
}
