/** Parses the arguments of `job`. */

import {
  jobLeaseMsDefault,
  partsOfToken,
  retryMsDefault,
} from "../../server/state/commands/job-rows.ts";
import { queueNameProblem } from "../../server/store/format/transaction-json.ts";
import type { NewJob } from "../../server/store/jobs.ts";
import { readFlags } from "./flags.ts";
import { actionForms, actionsOf } from "./usage.ts";
import type { WordArguments } from "./word-arguments.ts";
import type { Problem } from "./words.ts";

export type JobQuestion = { readonly name: "job"; readonly queue: string } & (
  | { readonly action: "add"; readonly job: NewJob }
  | { readonly action: "take"; readonly leaseMs: number; readonly waitMs: number }
  | { readonly action: "back"; readonly token: string; readonly delayMs: number | undefined }
  | { readonly action: "finish"; readonly token: string }
  | { readonly action: "show" }
);

type ParsedJob = { readonly ok: true; readonly command: JobQuestion } | Problem;

const name = "job";

/** The flags of each action. */
const actionFlags: Readonly<Record<string, readonly string[]>> = {
  add: ["delay", "retry"],
  take: ["ttl", "wait"],
  back: ["delay"],
};

export function parseJob(words: WordArguments): ParsedJob {
  const [action = "", , word] = words.texts();
  const advice = `the actions are: ${actionForms(name)}`;
  const known = Object.hasOwn(actionsOf(name), action);
  if (!known || !words.has(1)) {
    const wrong = words.has(0) ? "job has no such action" : "job needs an action";
    const detail = known ? `job ${action} needs the name of a queue` : wrong;
    return words.wrong({ position: known ? 1 : 0, detail, advice });
  }
  const stray = [...words.flags.keys()].find((flag) => !actionFlags[action]?.includes(flag));
  if (stray !== undefined) {
    const detail = `job ${action} has no flag --${stray}`;
    return words.wrongFlag({ ok: false, flag: stray, detail, advice: "remove it" });
  }
  const queue = words.text(1);
  if (typeof queue !== "string") return queue;
  const problem = queueNameProblem(queue);
  if (problem !== null) {
    const detail = `the name of the queue ${problem}`;
    return words.wrong({ position: 1, detail, advice: "for example: job show mail" });
  }
  if (action === "take" && word === "--") {
    const detail = "the prompt cannot do a job with a command";
    const shell = "in a shell: kv job take QUEUE -- COMMAND";
    return words.wrong({ position: 2, detail, advice: shell });
  }
  const extra = words.tooMany(action === "take" || action === "show" ? 2 : 3);
  if (extra !== null) return extra;
  const flags = readFlags(words.flags, (reader) => ({ ...reader.ttl(), ...reader.job() }));
  if (!flags.ok) return words.wrongFlag(flags);
  const { ttlMs: leaseMs = jobLeaseMsDefault, waitMs = 0, delayMs, retryMs } = flags.options;
  const asked = { name, queue } as const;
  if (action === "take") return { ok: true, command: { ...asked, action, leaseMs, waitMs } };
  if (action === "show") return { ok: true, command: { ...asked, action } };
  if (action === "add") {
    const value = words.bytes(2);
    if (value === null) return words.missing("job add needs a value", "job add mail 'to Ada'");
    const about = { contentType: null, keysIfFailed: [], retryMs: retryMs ?? retryMsDefault };
    const job = { value, delayMs: delayMs ?? 0, ...about };
    return { ok: true, command: { ...asked, action, job } };
  }
  if (word === undefined || partsOfToken(word) === null) {
    const detail = `job ${action} needs the token of a job`;
    return words.wrong({ position: 2, detail, advice: "job take prints it" });
  }
  const of = { ...asked, token: word };
  return action === "back"
    ? { ok: true, command: { ...of, action, delayMs } }
    : { ok: true, command: { ...of, action: "finish" } };
}

/** Returns the addition to the message if the user interrupts the request before its answer. */
export function unknownJobOutcome({ action }: JobQuestion): string {
  if (action === "show") return "";
  if (action === "take") return "; a job that was taken returns after its lease";
  return "; it may have happened: check with job show";
}
