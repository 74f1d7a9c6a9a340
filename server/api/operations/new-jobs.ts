/** The fields, the id, the time and the rows of a new job. Both the routes of jobs and transactions add jobs. */

import { Buffer } from "node:buffer";
import * as v from "valibot";
import type { Random } from "../../ports.ts";
import { isOfQueue, retriesMax, retryMsDefault, rowsOfJob } from "../../state/commands/job-rows.ts";
import { valueBytesMax } from "../../state/commands/row.ts";
import type { TransactionOperation } from "../../state/commands/transaction.ts";
import { invalidValue, notApplied, shownValue, type Failure } from "../../store/failure.ts";
import { withTraits, type ValuesOf } from "../../store/field.ts";
import { parsePause, pauseForm } from "../../store/format/duration.ts";
import type { NewJob } from "../../store/jobs.ts";
import type { Store } from "../../store/store.ts";
import {
  contentTypeField,
  isKeyText,
  listField,
  pauseField,
  timeField,
  valueField,
} from "./common-fields.ts";
import type { JobSurroundings } from "./http-options.ts";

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

/** The detail of an error. `segments` says how many the name needs, such as "2 segments". */
export const queueWithoutShardKey = (queue: string, segments: string): string =>
  `this keyspace has shards, so the name of a queue needs a whole shard key, and ${shownValue(queue)} has none; use ${segments}, or a name in braces such as {mail}`;

const runBytes = 6;
const countDigits = 8;

/** Makes ids. Jobs that one node adds in the same millisecond are taken in the order of their ids. */
export class JobIds {
  /** Different for each start of a node, so that ids are unique. */
  readonly #run: string;
  #count = 0;

  constructor(random: Pick<Random, "bytes">) {
    this.#run = Buffer.from(random.bytes(runBytes)).toString("hex");
  }

  next(): string {
    this.#count++;
    return this.#count.toString(16).padStart(countDigits, "0") + this.#run;
  }
}

const idsOfNodes = new WeakMap<JobSurroundings, JobIds>();

export function jobIdsOf(node: JobSurroundings): JobIds {
  const ids = idsOfNodes.get(node) ?? new JobIds(node.random);
  idsOfNodes.set(node, ids);
  return ids;
}

/**
 * The time of the log, or why it is unknown. After a start or a pause, this node may be behind the others. Then it writes
 * an entry without operations, because the leader stamps every entry with the time.
 */
export async function recentLogTime(
  store: Pick<Store, "transact">,
  node: JobSurroundings,
): Promise<number | Failure> {
  if (!node.time().isRecent) {
    const nothing = { conditions: [], then: [], otherwise: [] };
    const answer = await store.transact({ op: "transaction", ...nothing });
    if (!answer.ok) return notApplied(answer);
  }
  return node.time().ms;
}

/** The two operations that add a job. */
export function putsOfJob(queue: string, token: string, job: NewJob): TransactionOperation[] {
  const { value, contentType, retryMs, keysIfFailed } = job;
  const state = { attempt: 0, retryMs, ...(keysIfFailed.length === 0 ? {} : { keysIfFailed }) };
  return rowsOfJob(queue, token, { state, value, contentType }).map((row) => ({
    op: "put",
    ...row,
  }));
}
