/** The commands that read the jobs of a queue (`lookup-operations.ts`). */

import * as v from "valibot";
import { ownCommand, type DeclaredCommand } from "../../../api/operations/command.ts";
import { booleanField, lengthField, longWaitField } from "../../../api/operations/common-fields.ts";
import { jobGroupField, jobIdField, wallTimeField } from "../store/job-fields.ts";
import { sendOperation } from "../../../api/operations/sending.ts";
import { waitMsMax } from "../../../state/commands/command.ts";
import { withTraits } from "../../../store/field.ts";
import { counted } from "../../../store/format/counted.ts";
import { nothing, reply, type ReplyForms } from "../../../store/format/reply-forms.ts";
import { renderLine, renderValue } from "../../../store/format/terminal-text.ts";
import { ofQueue, waitHelp } from "../store/fields.ts";
import { listedStates, type JobInfo } from "../store/job-info.ts";
import {
  bytesIn,
  factsReply,
  jobFacts,
  jobLine,
  jobsTable,
  pastFacts,
  uniqueIdRemark,
  type ShownJob,
} from "./job-text.ts";
import { getJob, listedJobsMax, listJobsOperation } from "./lookup-operations.ts";
import { badRequest } from "../../../store/failure.ts";
import { endedStates } from "../store/recap-info.ts";
import { fetchRecords, newestRecord } from "./record-commands.ts";

function resultReply(job: JobInfo): ReplyForms {
  if (job.result !== undefined) {
    const bytes = bytesIn(job.result);
    return reply(() => renderValue(bytes), { job }, { bytes });
  }
  if (job.state === "finished")
    return nothing("no result: the job has finished without a kept one", { job });
  const why = job.state === "failed" ? "has failed" : `is ${job.state}`;
  const error = job.error === undefined ? "" : `; its last error: ${renderLine(job.error)}`;
  return nothing(`no result: the job ${why}${error}`, { job });
}

const unknownReply = (): ReplyForms =>
  nothing("no job has this id, or it has ended and is not kept", { job: null });

const jobReply = (job: ShownJob, isNo: boolean): ReplyForms =>
  factsReply({ ...jobFacts(job), ...pastFacts(job) }, { job }, isNo);

/** The command may wait longer than one request. After a wait, the answer is no unless the job has finished. */
const getCommand = ownCommand({
  name: "job get",
  help: "Show a job, or wait for its end and its result",
  example: "job get mail welcome-7",
  fields: {
    ...ofQueue,
    id: jobIdField,
    wait: v.optional(longWaitField, "0"),
    onlyResult: v.optional(booleanField),
  },
  words: ["queue", "id"],
  flags: { wait: waitHelp, onlyResult: "print the whole result, and nothing else" },
  isWrite: false,
  async run(store, { queue, id, wait, onlyResult }, signal) {
    for (let leftMs = wait; ; leftMs -= waitMsMax) {
      const waitMs = Math.min(leftMs, waitMsMax);
      const part = { queue, id, wait: waitMs === 0 ? undefined : waitMs };
      const found = await sendOperation(store, getJob, part, { signal, waitMs });
      if (!found.ok) return found;
      const { job } = found.answer;
      const hasEnded = job === null || job.state === "finished";
      if (!hasEnded && job.state !== "failed" && leftMs > waitMs) continue;
      if (onlyResult === true) return job === null ? unknownReply() : resultReply(job);
      if (!hasEnded) return jobReply(job, wait > 0);
      const kept = await newestRecord(store, { queue, id }, signal);
      if (!kept.ok) return kept;
      // An earlier job with the id may have a record although this job has none.
      const { record } = kept;
      const shown = record && record.revision >= (job?.revision ?? 0) ? record : job;
      return shown === null ? unknownReply() : jobReply(shown, shown.state === "cancelled");
    }
  },
});

const allStates = [...listedStates, ...endedStates];

function listReply(jobs: readonly ShownJob[]): ReplyForms {
  const count = `(${counted(jobs.length, "job", "jobs")})`;
  const remark = [...jobs.flatMap(uniqueIdRemark), count].join("\n");
  if (jobs.length === 0) return reply(null, { jobs }, { remark });
  const table = () => jobsTable(jobs);
  return reply(() => jobs.map(jobLine).join("\n"), { jobs }, { remark, table });
}

const listCommand = ownCommand({
  name: "job list",
  help: "List the jobs of a queue",
  fields: {
    ...ofQueue,
    state: v.optional(
      withTraits(v.picklist(allStates, `one of ${allStates.join(", ")}`), { label: "STATE" }),
    ),
    group: v.optional(jobGroupField),
    id: v.optional(jobIdField),
    since: v.optional(wallTimeField),
    until: v.optional(wallTimeField),
    limit: v.optional(withTraits(lengthField(1_000_000_000), { label: "N" })),
  },
  words: ["queue"],
  flags: {
    state: `only the jobs in this state: ${allStates.join(", ")} (default: the first four)`,
    group: "only the jobs of this group",
    id: "only the finished or cancelled jobs with this id",
    since: "only the jobs that have ended at this date or later",
    until: "only the jobs that have ended before this date",
    limit: "maximum number of jobs (default: all)",
  },
  isWrite: false,
  async run(store, { queue, state: only, limit = Infinity, group, id, since, until }, signal) {
    if (only === "finished" || only === "cancelled") {
      const asked = { queue, state: only, limit, group, id, since, until };
      const found = await fetchRecords(store, asked, signal);
      return found.ok ? listReply(found.jobs) : found;
    }
    if ((id ?? since ?? until) !== undefined)
      return badRequest(
        "--id, --since and --until select ended jobs; add --state finished or --state cancelled",
      );
    const jobs: JobInfo[] = [];
    for (const state of only === undefined ? listedStates : [only]) {
      let after: string | undefined;
      while (jobs.length < limit) {
        const page = {
          queue,
          state,
          group,
          after,
          limit: Math.min(listedJobsMax, limit - jobs.length),
        };
        const listed = await sendOperation(store, listJobsOperation, page, { signal });
        if (!listed.ok) return listed;
        jobs.push(...listed.answer.jobs);
        if (listed.answer.next === null) break;
        after = listed.answer.next;
      }
    }
    return listReply(jobs);
  },
});

export const lookupCommands: readonly DeclaredCommand[] = [getCommand, listCommand];
