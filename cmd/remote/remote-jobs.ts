/** Jobs through the client, as the contract of the store has them. */

import type { Client, RawRequest, Reply } from "../../client/client.ts";
import { jsonOf, notOfNode } from "../../client/requests/reply.ts";
import { waitInParts, type WaitPart } from "../../client/requests/long-wait.ts";
import { jsonHeaders } from "../../client/requests/request-parts.ts";
import { valueJson, valueOfJson } from "../../server/format/json-row.ts";
import { pathOfJobs } from "../../server/format/key-path.ts";
import type { JobAccess, NewJob, TakenJob, Taking } from "../../server/store/jobs.ts";
import { answered, mustRevisionIn, numbersIn } from "./answers.ts";

type Json = Readonly<Record<string, unknown>>;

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
    const takeOnce = async ({ holdMs: partMs }: WaitPart): Promise<TakenJob | undefined> => {
      const wait = partMs === 0 ? {} : { wait: `${partMs}ms` };
      const body = JSON.stringify({ ttl: `${leaseMs}ms`, ...wait });
      const path = `${pathOfJobs(queue)}/take`;
      const call = { method: "POST", path, headers: jsonHeaders, body, waitMs: partMs } as const;
      // Two nodes that are asked at a time could both give a job.
      const once = { idempotencyKey: false, signal: gone } as const;
      const { job } = jsonOf(await this.#kv.request({ ...call, isExclusive: true }, once));
      return job === null ? undefined : takenIn(job as Json | undefined);
    };
    return answered(async () => ({ job: (await waitInParts(waitMs, takeOnce)) ?? null }));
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

function takenIn(json: Json = {}): TakenJob {
  const { token, attempt, contentType = null } = json;
  if (typeof token !== "string" || typeof attempt !== "number") throw notOfNode("unknown");
  return {
    token,
    attempt,
    value: { value: valueOfJson(json), contentType: contentType as string },
  };
}
