/** Jobs through the client, as the contract of the store has them. */

import type { Client, RawRequest, Reply } from "../../client/client.ts";
import { jsonOf, notOfNode } from "../../client/requests/reply.ts";
import { takeJob, type TakingPort } from "../../client/jobs/taking.ts";
import { jsonHeaders, timingOf } from "../../client/requests/request-parts.ts";
import { valueJson } from "../../server/store/format/json-row.ts";
import { pathOfJobs } from "../../server/store/format/key-path.ts";
import type { JobAccess, NewJob, Taking } from "../../server/store/jobs.ts";
import { answered, mustRevisionIn, numbersIn } from "../../node/outbound/answers.ts";

export class RemoteJobs implements JobAccess {
  readonly #kv: Pick<Client, "request">;

  constructor(kv: Pick<Client, "request">) {
    this.#kv = kv;
  }

  add(queue: string, { value, contentType, delayMs, retryMs, keysIfFailed }: NewJob) {
    const pauses = { delay: `${delayMs}ms`, retry: retryMs.map((ms) => `${ms}ms`) };
    const { delay, retry } = pauses;
    const about = { contentType: contentType ?? undefined, keysIfFailed, retry };
    const body = { ...valueJson(value), ...about, ...(delayMs === 0 ? {} : { delay }) };
    return answered(async () => movedIn(await this.#post(pathOfJobs(queue), body)));
  }

  take(queue: string, { leaseMs, waitMs, gone }: Taking) {
    const taking = { path: pathOfJobs(queue), ttlMs: leaseMs, waitMs, signal: gone };
    return answered(async () => {
      const held = await takeJob(this.#taking, taking);
      if (held === undefined) return { job: null };
      const { token, attempt, value, contentType = null } = held;
      return { job: { token, attempt, value: { value, contentType } } };
    });
  }

  get #taking(): TakingPort {
    // Two nodes that are asked at a time could both give a job.
    const alone = { isExclusive: true, isUncut: true };
    return {
      claim: (call, signal) =>
        this.#kv.request({ ...call, ...alone }, { idempotencyKey: false, signal }),
      wait: (call, signal) => {
        const timing = timingOf(call.path, {}, true);
        return this.#kv.request({ method: "GET", ...call, timing }, { signal });
      },
      writeUncut: (call) => this.#kv.request({ ...call, ...alone }),
      warn: console.warn,
    };
  }

  giveBack(queue: string, token: string, { delayMs }: { readonly delayMs: number | undefined }) {
    const body = delayMs === undefined ? {} : { delay: delayMs === 0 ? 0 : `${delayMs}ms` };
    return answered(async () => movedIn(await this.#post(`${pathOf(queue, token)}/back`, body)));
  }

  finish(queue: string, token: string) {
    return answered(async () => {
      const reply = await this.#kv.request({ method: "DELETE", path: pathOf(queue, token) });
      return { token: null, revision: mustRevisionIn(reply, "unknown") };
    });
  }

  count(queue: string) {
    return answered(async () => {
      const reply = await this.#kv.request({ method: "GET", path: pathOfJobs(queue) });
      const { due, later } = numbersIn(reply, ["due", "later"]);
      const { timeMs } = jsonOf(reply);
      const time = typeof timeMs === "number" ? { timeMs } : {};
      return { due, later, ...time, revision: mustRevisionIn(reply) };
    });
  }

  #post(path: string, body: object): Promise<Reply> {
    const call: RawRequest = { method: "POST", path, headers: jsonHeaders };
    return this.#kv.request({ ...call, body: JSON.stringify(body) });
  }
}

const pathOf = (queue: string, token: string): string =>
  `${pathOfJobs(queue)}/${encodeURIComponent(token)}`;

function movedIn(reply: Reply) {
  const { token } = jsonOf(reply);
  if (token !== null && typeof token !== "string") throw notOfNode("unknown");
  return { token, revision: mustRevisionIn(reply, "unknown") };
}
