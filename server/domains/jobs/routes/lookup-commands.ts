/** The commands that read the jobs of a queue (`lookup-operations.ts`). */

import * as v from "valibot";
import { ownCommand, type DeclaredCommand } from "../../../api/operations/command.ts";
import { booleanField, lengthField, longWaitField } from "../../../api/operations/common-fields.ts";
import { jobIdField } from "../store/job-fields.ts";
import { sendOperation } from "../../../api/operations/sending.ts";
import { waitMsMax } from "../../../state/commands/command.ts";
import { withTraits } from "../../../store/field.ts";
import { counted } from "../../../store/format/counted.ts";
import { nothing, reply, type ReplyForms } from "../../../store/format/reply-forms.ts";
import { renderLine, renderValue } from "../../../store/format/terminal-text.ts";
import { ofQueue, waitHelp } from "../store/fields.ts";
import { listedStates, type JobInfo } from "../store/job-info.ts";
import { bytesIn, factsReply, jobFacts, jobLine, jobsTable, uniqueIdRemark } from "./job-text.ts";
import { getJob, listedJobsMax, listJobsOperation, stateField } from "./lookup-operations.ts";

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
      if (job === null)
        return nothing("no job has this id, or it has ended and is not kept", { job });
      if (job.state !== "finished" && job.state !== "failed" && leftMs > waitMs) continue;
      if (onlyResult === true) return resultReply(job);
      return factsReply(jobFacts(job), { job }, wait > 0 && job.state !== "finished");
    }
  },
});

const listCommand = ownCommand({
  name: "job list",
  help: "List the jobs of a queue",
  fields: {
    ...ofQueue,
    state: v.optional(withTraits(stateField, { label: "STATE" })),
    limit: v.optional(withTraits(lengthField(1_000_000_000), { label: "N" })),
  },
  words: ["queue"],
  flags: {
    state: `only the jobs in this state: ${listedStates.join(", ")}`,
    limit: "maximum number of jobs (default: all)",
  },
  isWrite: false,
  async run(store, { queue, state: only, limit = Infinity }, signal) {
    const jobs: JobInfo[] = [];
    for (const state of only === undefined ? listedStates : [only]) {
      let after: string | undefined;
      while (jobs.length < limit) {
        const page = { queue, state, after, limit: Math.min(listedJobsMax, limit - jobs.length) };
        const listed = await sendOperation(store, listJobsOperation, page, { signal });
        if (!listed.ok) return listed;
        jobs.push(...listed.answer.jobs);
        if (listed.answer.next === null) break;
        after = listed.answer.next;
      }
    }
    const count = `(${counted(jobs.length, "job", "jobs")})`;
    const remark = [...jobs.flatMap(uniqueIdRemark), count].join("\n");
    if (jobs.length === 0) return reply(null, { jobs }, { remark });
    const table = () => jobsTable(jobs);
    return reply(() => jobs.map(jobLine).join("\n"), { jobs }, { remark, table });
  },
});

export const lookupCommands: readonly DeclaredCommand[] = [getCommand, listCommand];
