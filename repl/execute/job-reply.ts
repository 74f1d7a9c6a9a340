/** Adds and takes jobs, and prepares the answers for every output format. */

import { valueJson } from "../../server/store/format/json-row.ts";
import type { Failure } from "../../server/store/failure.ts";
import type { JobStore, TakenJob } from "../../server/store/jobs.ts";
import type { JobQuestion } from "../parse/job-words.ts";
import { renderKey, renderValue } from "../../server/store/format/terminal-text.ts";
import { nothing, reply, type ReplyForms } from "../render/reply-forms.ts";

/** Aborting `signal` ends the wait for a job. */
export async function askJob(
  { jobs }: JobStore,
  question: JobQuestion,
  signal: AbortSignal = new AbortController().signal,
): Promise<ReplyForms | Failure> {
  const { queue } = question;
  switch (question.action) {
    case "add": {
      const answer = await jobs.add(queue, question.job, {});
      if (!answer.ok) return answer;
      const { token, revision } = answer;
      return reply(() => `added, revision ${revision}`, { token, revision });
    }
    case "take": {
      const { leaseMs, waitMs } = question;
      const answer = await jobs.take(queue, { leaseMs, waitMs, gone: signal });
      if (!answer.ok) return answer;
      return answer.job === null ? nothing("no job", { job: null }) : takenReply(answer.job);
    }
    case "finish": {
      const answer = await jobs.finish(queue, question.token, {});
      if (!answer.ok) return answer;
      const { revision } = answer;
      return reply(() => `finished, revision ${revision}`, { finished: true, revision });
    }
    case "back": {
      const { token: from, delayMs } = question;
      const answer = await jobs.giveBack(queue, from, { delayMs, once: {} });
      if (!answer.ok) return answer;
      const { token, revision } = answer;
      const said = token === null ? "failed: it has no try left" : "given back";
      return reply(() => said, { token, revision });
    }
    case "show": {
      const answer = await jobs.count(queue);
      if (!answer.ok) return answer;
      const { due, later } = answer;
      const table = {
        header: ["queue", "due", "later"],
        rows: [[renderKey(queue), String(due), String(later)]],
      };
      return reply(
        () => `${due} due, ${later} later`,
        { queue, due, later },
        { table: () => table },
      );
    }
  }
}

function takenReply({ token, attempt, value: { value, contentType } }: TakenJob): ReplyForms {
  const job = { token, attempt, ...valueJson(value), contentType: contentType ?? undefined };
  const remark = `token ${token}, try ${attempt}`;
  return reply(() => renderValue(value), { job }, { bytes: value, remark });
}
