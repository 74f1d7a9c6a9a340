/** Mistakes in the ids, order, attempts, schedules, limits and commits of jobs. The programs in `test/lab/client/programs/queues` have to notice every one. */

import type { PlantedBug } from "./planted-bugs.ts";

const bugs: readonly PlantedBug[] = [
  {
    name: "a finished job does not keep its id",
    aim: "queue-losses",
    file: "server/state/jobs/job-moves.ts",
    find: "rows.revisions(jobDoneKey(queue, id)) !== null;",
    replace: "false;",
  },
  {
    name: "a failed job does not keep its id",
    aim: "queue-losses",
    file: "server/state/jobs/job-moves.ts",
    find: "  jobsIn(rows).has(failedQueue(queue), id) ||\n",
    replace: "",
  },
  {
    name: "a get of a job trusts an old index",
    aim: "queue-losses",
    file: "server/domains/jobs/job-lookup.ts",
    find: "if (!found.ok || found.lacksStateIn === undefined) return found;",
    replace: 'if (!found.ok || id !== "") return found;',
  },
  {
    name: "an occurrence is added without a condition",
    aim: "queue-losses",
    file: "server/domains/jobs/schedules.ts",
    find: "[isUnchanged(state.row.key, state.row)];",
    replace: '[isUnchanged("none", null)];',
    // While the first job exists, its id keeps a second one out.
    also: {
      file: "server/domains/jobs/schedules.ts",
      find: "id: `${name}@${new Date(dueMs).toISOString()}`, ",
      replace: "",
    },
  },
  {
    name: "a declaration resets the next occurrence",
    aim: "queue-crashes",
    file: "server/domains/jobs/schedules.ts",
    find: "return isEqual ? stored.nextMs :",
    replace: "return",
  },
  {
    name: "the rate limit forgets takes that are close together",
    aim: "queue-losses",
    file: "server/state/jobs/job-gate.ts",
    find: "[this.#nowMs, inSlot]",
    replace: "[this.#nowMs, count]",
  },
  {
    name: "the gate ignores a pause",
    aim: "queue-losses",
    file: "server/state/jobs/job-gate.ts",
    find: "get(pausedKey(queue)) !== null;",
    replace: "false;",
  },
  {
    name: "a lost job commits its effects",
    aim: "queue-losses",
    file: "server/state/jobs/job-moves.ts",
    find: ': rejected("jobLost", null);',
    replace: ": { op };",
  },
  {
    name: "jobs of one millisecond are sorted by their ids",
    aim: "turn-losses",
    file: "server/state/jobs/stored-jobs.ts",
    find: "(id > last.id ? 0 : 1)",
    replace: "0",
  },
  {
    name: "one job more runs than the concurrency allows",
    aim: "turn-losses",
    file: "server/state/jobs/taken-jobs.ts",
    find: "max - firstRows(",
    replace: "1 + max - firstRows(",
  },
  {
    name: "a lost response uses up an attempt",
    aim: "turn-losses",
    file: "client/jobs/next-request.ts",
    find: "...withKey(post, port.newKey())",
    replace: "...post",
  },
  {
    name: "the retry of a held request does not look for its stored result",
    aim: "held-losses",
    file: "server/app/replica-store.ts",
    find: "machine.requests.find(key) !== null",
    replace: "false",
    // The client asks again, which would hide the mistake.
    also: { file: "client/jobs/next-request.ts", find: "hasDoubt = true;", replace: "" },
  },
  {
    name: "occurrences pile up behind a backlog",
    aim: "turn-losses",
    file: "server/domains/jobs/schedules.ts",
    find: "!catchUp && last.state !== null && !hasBegun(last.state)",
    replace: "false",
  },
  {
    name: "occurrences overlap although their schedule forbids it",
    aim: "turn-losses",
    file: "server/domains/jobs/schedules.ts",
    find: "const { name, job, overlap, catchUp, nextMs: dueMs } = schedule;",
    replace: "const { name, job, catchUp, nextMs: dueMs } = schedule, overlap = true;",
  },
  {
    name: "a worker sends the ending of a job for the time of one call",
    aim: "job-endings",
    file: "client/jobs/job-custody.ts",
    find: "await outlastOutages(send, patience)",
    replace: "await send()",
  },
  {
    name: "a job with further attempts waits until a last attempt has ended",
    aim: "job-families",
    file: "client/requests/last-attempts.ts",
    find: "this.#isOverdue = true;",
    replace: "return;",
  },
  {
    name: "a last attempt counts beside a job that kills its process",
    aim: "job-killers",
    file: "client/requests/last-attempts.ts",
    find: "this.#running.spare > 0",
    replace: "false",
  },
  {
    name: "a group ignores its limit after a failed attempt",
    aim: "group-losses",
    file: "server/state/jobs/job-groups.ts",
    find: "if (jobGroup !== null) jobGroup.released++;",
    replace: "if (jobGroup !== null && job.state.error === undefined) jobGroup.released++;",
  },
  {
    name: "a retried job passes the jobs of its group",
    aim: "group-losses",
    file: "server/state/jobs/job-moves.ts",
    find: "    ...failed,\n",
    replace: "    ...failed,\n    group: undefined,\n    groupMax: undefined,\n",
  },
  {
    name: "a step whose response is lost commits twice",
    aim: "step-crashes",
    file: "server/state/jobs/step-records.ts",
    find: 'if (nth !== nextNth(rows, end)) return "stored";',
    replace: "void nextNth;",
  },
  {
    name: "a signal that precedes the suspension is missed",
    aim: "step-losses",
    file: "server/state/jobs/step-upkeep.ts",
    find: "jobStateIn(state).suspension !== undefined",
    replace: "state.length === 0",
  },
  {
    name: "steps reach a later job with the same id",
    aim: "step-losses",
    file: "server/state/jobs/job-moves.ts",
    find: "removePages(rows, queue, id);",
    replace: "void removePages;",
  },
];

export const plantedJobBugs: readonly PlantedBug[] = bugs.map((bug) => ({
  ...bug,
  name: `queues: ${bug.name}`,
  simulator: "client",
}));
