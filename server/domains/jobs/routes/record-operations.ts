/** Requests and commands for the records of ended jobs. The source calls such a record a recap (`../state/recaps.ts`). */

import * as v from "valibot";
import { jsonKind, writtenKind } from "../../../api/operations/answer-kinds.ts";
import { operation } from "../../../api/operations/command.ts";
import { booleanField, lengthField } from "../../../api/operations/common-fields.ts";
import type { HttpOperation } from "../../../api/operations/operation.ts";
import { transactionOf } from "../../../state/commands/transaction.ts";
import { badRequest, notApplied } from "../../../store/failure.ts";
import {
  documented,
  namedObject,
  natural,
  optionalField,
  parsedBy,
  withTraits,
} from "../../../store/field.ts";
import { parseBytes } from "../../../store/format/byte-size.ts";
import { reply } from "../../../store/format/reply-forms.ts";
import { recapHeadPrefix } from "../state/sheet-codec.ts";
import { nextCursor, ofQueue } from "../store/fields.ts";
import { jobGroupField, jobIdField, wallTimeField } from "../store/job-fields.ts";
import { accessTo } from "../store/queue-access.ts";
import { local } from "../store/queue-lanes.ts";
import { endedStates, jobRecord, recordsOf } from "../store/recap-info.ts";
import { checkRecapAccess, findRecaps, recapCursorForm } from "../store/recap-lookup.ts";
import { rerunJob } from "../store/reruns.ts";
import { prefixField } from "./history-operation.ts";

export const listedRecordsMax = 1_000;

export const listRecords = operation({
  id: "listJobRecords",
  summary: "Lists the records of the jobs that have finished or were cancelled, the newest first",
  description: "A page may be short or empty although another one follows.",
  route: "GET /v1/jobs/{queue}/records",
  path: ofQueue,
  query: {
    state: optionalField(v.picklist(endedStates, endedStates.join(" or ")), "Default: both."),
    id: optionalField(jobIdField, "Lists only the jobs with this id."),
    group: optionalField(jobGroupField, "Lists only the jobs of this group."),
    since: optionalField(
      wallTimeField,
      "Lists only the jobs that have ended at this time or later.",
    ),
    until: optionalField(wallTimeField, "Lists only the jobs that have ended before this time."),
    limit: documented(v.optional(lengthField(listedRecordsMax), 100), "Maximum number of jobs."),
    after: optionalField(
      v.message(v.pipe(v.string(), v.regex(recapCursorForm)), "`next` of the page before"),
      "`next` of the page before.",
    ),
  },
  answer: jsonKind(
    "One page.",
    namedObject("JobRecords", { jobs: v.array(jobRecord), next: nextCursor }),
  ),
  async run(_, { queue, state, id = null, group = null, since, until, ...page }, call) {
    if ((until ?? Infinity) < (since ?? 0))
      return badRequest("`until` is before `since`; exchange them", "until");
    const access = accessTo(queue, call);
    const isCancelled = state && state === "cancelled";
    const query = { id, group, isCancelled, sinceMs: since, untilMs: until, ...page };
    const found = (await checkRecapAccess(access)) ?? (await findRecaps(access, query));
    if (!found.ok) return found;
    const jobs = await recordsOf(access, found.recaps);
    if ("ok" in jobs) return jobs;
    // Large results end the page early.
    const last = jobs.length < found.recaps.length ? found.recaps[jobs.length - 1] : undefined;
    return { ok: true, jobs, next: last?.next ?? found.next };
  },
});

const sizeField = withTraits(
  parsedBy(
    v.union([v.string(), v.number()]),
    (given) => {
      const bytes = typeof given === "number" ? given : parseBytes(given);
      return bytes !== null && Number.isSafeInteger(bytes) && bytes >= 0 ? bytes : null;
    },
    "a size such as 0, 500MB or 10GB",
  ),
  {
    label: "SIZE",
    jsonSchema: { oneOf: [{ type: "integer" }, { type: "string", examples: ["1GB"] }] },
  },
);

const setRecords = operation({
  id: "setJobRecords",
  summary: "Sets which ended jobs leave a record, and the space for the records of a queue",
  description: "A field that is missing keeps its value.",
  route: "PUT /v1/jobs/{queue}/records",
  path: ofQueue,
  body: {
    component: "RecordSettings",
    fields: {
      all: optionalField(
        booleanField,
        "With `true`, a plain job that succeeds at once leaves a record too. At first: `false`.",
      ),
      bytes: optionalField(
        sizeField,
        "Above this size, the oldest records are deleted. 0 keeps none. At first: 16 MiB.",
      ),
    },
  },
  answer: writtenKind("The settings are stored.", namedObject("SetRecords", { revision: natural })),
  async run({ store }, { queue, all = null, bytes = null }, { once }) {
    if (all === null && bytes === null)
      return notApplied(badRequest("no setting is given; give `all` or `bytes`", "bytes"));
    const done = await store.transact(
      transactionOf([], { op: "setRecaps", queue, all, bytes }),
      once,
    );
    return done.ok ? { ok: true, revision: done.revision } : done;
  },
  command: {
    name: "job records",
    help: "Set which ended jobs leave a record, and the space for the records",
    example: "job records mail --all --bytes 1GB",
    fields: { notAll: v.optional(booleanField) },
    derived: ({ notAll }) => (notAll === true ? { all: false } : {}),
    flags: {
      all: "also keep a record of a plain job that succeeds at once",
      notAll: "undo --all",
      bytes: "above this size, delete the oldest records; 0 keeps none (at first: 16 MiB)",
    },
    reply: (answer) => reply(`set, revision ${answer.revision}`, answer),
  },
});

const rerun = operation({
  id: "rerunJob",
  summary: "Adds an ended job again, with the value and the options of its newest record",
  description: "All steps run again. The kept result is deleted, and the record stays.",
  route: "POST /v1/jobs/{queue}/rerun",
  path: ofQueue,
  body: { component: "Rerun", fields: { id: jobIdField } },
  answer: writtenKind("The job is added.", namedObject("RerunJob", { revision: natural })),
  errors: {
    404: "The job has no record.",
    409: "A job with this id waits, runs or has failed, the job was debounced, or its record lacks the value.",
  },
  run: (_, { queue, id }, call) => rerunJob(accessTo(queue, call), id, call.once),
  command: {
    name: "job rerun",
    help: "Add a finished or cancelled job again; all its steps run again",
    example: "job rerun orders order-41",
    words: ["queue", "id"],
    reply: (answer) => reply(`added, revision ${answer.revision}`, answer),
  },
});

export const recordOperations: readonly HttpOperation[] = [listRecords, setRecords, rerun];

export const findRecords = operation({
  id: "findJobRecords",
  summary: "Tells whether a queue below a prefix has records, which an export leaves out",
  route: "GET /v1/job-records",
  query: { prefix: optionalField(prefixField, "The keys that the caller reads.") },
  isData: true,
  answer: jsonKind("The result.", namedObject("FoundJobRecords", { found: v.boolean() })),
  shardBy: ({ prefix = "" }) => ({ selection: { prefix } }),
  async run({ store }, { prefix = "" }, { node: { replica } }) {
    const first = { limit: 1, keysOnly: true };
    const allowed = await store.list({ prefix, ...first, earlyEnd: "anywhere" });
    if (!allowed.ok) return allowed;
    const below = await replica.list({ prefix: recapHeadPrefix + prefix, ...first, ...local });
    if (!below.ok) return below;
    if (below.rows.length > 0 || !prefix.endsWith("/"))
      return { ok: true, found: below.rows.length > 0 };
    const own = await replica.get(recapHeadPrefix + prefix.slice(0, -1), local);
    return own.ok ? { ok: true, found: own.row !== null } : own;
  },
});
