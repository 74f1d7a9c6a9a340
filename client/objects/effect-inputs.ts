/**
 * Checks the input of `self.alarms`, `send`, `addJob` and `expire`. A pending call runs long after its caller has an answer,
 * so a mistake has to fail the method that makes it.
 */

import { parseJson } from "../wire/users-json.ts";
import { namesOf } from "../requests/option-names.ts";
import { KvError } from "../values/error.ts";
import { shardKeyOfPrefix, type ShardLayout } from "../wire/shard-key.ts";
import { livesMsMax, pauseMsOf, type Duration } from "../values/time.ts";
import { callError } from "./call-error.ts";
import { argumentsJson, checkedArguments } from "./checked-arguments.ts";
import { jobOptionTable, type AnyJobOptions } from "../wire/job-options.ts";
import { checkedJobOptions } from "./job-options.ts";
import type { AnyKind } from "./kind.ts";
import { idProblem, kindForm, methodForm } from "./object-id.ts";
import { shardFitProblem } from "./shard-fit.ts";
import { storedJson } from "../values/stored-json.ts";
import { bytesBeyond, fitsInKey } from "./stored-size.ts";
import { isRecord } from "./argument-copy.ts";

const alarmNameBytesMax = 256;
const argumentBytesMax = 65_536;
/** The record of an outgoing job has the value as a JSON string, which may be twice as large. */
const jobValueBytesMax = 262_144;
/** The nodes refuse longer names of queues, and more pauses. */
const queueBytesMax = 1_024;
const jobPausesMax = jobOptionTable.retry.lengthMax;

const timeForm = 'use { delay: "10m" } or { at: self.now + 600_000 }';

/** A call is due when `at` has come and `delayMs` have passed. */
export interface DueTime {
  readonly at: number;
  readonly delayMs: number;
  readonly isDate?: true;
}

export const dueAfter = (delayMs: number, nowMs: number): DueTime => ({
  at: delayMs === 0 ? Math.floor(nowMs) : Math.ceil(nowMs) + delayMs,
  delayMs,
});

/** The input of one use of a member of `self`. */
export class EffectInputs {
  readonly #label: string;

  /** Each error begins with `label`, such as "alarms.set in show.hold". */
  constructor(label: string) {
    this.#label = label;
  }

  alarmName(name: unknown): string {
    if (fitsInKey(name, alarmNameBytesMax)) return name;
    throw this.#bad(`the name of an alarm is text of 1 to ${alarmNameBytesMax} bytes without NUL`);
  }

  alarmTime(time: unknown, nowMs: number, leadMs: number): DueTime {
    if (!isRecord(time)) throw this.#bad(`the time is not an object; ${timeForm}`);
    const { delay, at } = this.options(time, ["delay", "at"]);
    if ((delay === undefined) === (at === undefined)) {
      throw this.#bad(`the time needs either \`delay\` or \`at\`; ${timeForm}`);
    }
    if (delay !== undefined) return dueAfter(this.delayMs(delay), nowMs);
    if (typeof at !== "number" || Number.isNaN(at)) {
      throw this.#bad("`at` is a number of milliseconds since 1970, such as date.getTime()");
    }
    const leftMs = at - (nowMs - leadMs);
    if (leftMs > livesMsMax) throw this.#bad("`at` is too late; use at most 3650d from now");
    if (leftMs <= 0) return dueAfter(0, nowMs);
    return { at: Math.ceil(at), delayMs: 0, isDate: true };
  }

  delayMs(delay: unknown, field = "delay"): number {
    const ms = this.#labeled(() => pauseMsOf(delay as Duration, field));
    if (ms > livesMsMax) throw this.#bad(`\`${field}\` is too long; use at most 3650d`);
    return ms;
  }

  options(options: unknown, names: readonly string[]): Readonly<Record<string, unknown>> {
    if (options === undefined) return {};
    if (!isRecord(options)) throw this.#bad('options are an object, such as { delay: "10m" }');
    const other = Object.keys(options).find((name) => !names.includes(name));
    if (other === undefined) return options;
    throw this.#bad(
      `there is no option \`${other}\`; use ${names.join(names.length > 2 ? ", " : " or ")}`,
    );
  }

  /** A kind that is only known by its name stays a name. */
  receiverKind(given: unknown, sender: AnyKind): AnyKind | string {
    const name = isRecord(given) && isRecord(given["methods"]) ? given["name"] : given;
    if (typeof name !== "string" || !kindForm.test(name)) {
      throw this.#bad('the receiver is a kind or the name of one, such as "account"');
    }
    if (name === sender.name) return sender;
    this.#checkSendsTo(name, sender);
    return given as AnyKind | string;
  }

  receiverId(id: unknown, layout: ShardLayout | null): string {
    const problem = idProblem(id) ?? shardFitProblem(id as string, layout);
    if (problem !== null) throw this.#bad(problem);
    return id as string;
  }

  /** Returns the arguments as they are now, in their JSON form. */
  callArguments(kind: AnyKind | string, method: unknown, args: readonly unknown[]): unknown[] {
    const name = typeof kind === "string" ? kind : kind.name;
    if (typeof method !== "string" || !methodForm.test(method)) {
      throw this.#bad('the method is the name of one, such as "release"');
    }
    if (typeof kind !== "string" && !Object.hasOwn(kind.methods, method)) {
      const names = Object.keys(kind.methods).join(", ");
      throw this.#bad(`${name} has no method ${method}; it has ${names}`);
    }
    const json = this.#labeled(() => argumentsJson(`${name}.${method}`, args));
    this.#checkSize(json, `the arguments of ${name}.${method} have`, argumentBytesMax);
    // A schema may change its input, so it gets a copy of its own.
    const copy = (): unknown[] => parseJson(json) as unknown[];
    if (typeof kind !== "string") this.#labeled(() => checkedArguments(kind, method, copy()));
    return copy();
  }

  queue(queue: unknown, sender: AnyKind, layout: ShardLayout | null): string {
    if (!fitsInKey(queue, queueBytesMax)) {
      throw this.#bad(`the name of a queue is text of 1 to ${queueBytesMax} bytes without NUL`);
    }
    this.#checkSendsTo(queue, sender);
    if (layout === null || shardKeyOfPrefix(`${queue}/`, layout.depth) !== null) return queue;
    const advice = `use a name such as {${queue}} in a keyspace with shards`;
    throw this.#bad(`the name of the queue ${queue} has no whole shard key; ${advice}`);
  }

  jobValue(value: unknown): string {
    const json = storedJson(value, (error) =>
      this.#bad(`the value contains ${error.message}, which JSON cannot hold`),
    );
    if (json === undefined) throw this.#bad("the value is undefined; use a value of JSON");
    this.#checkSize(json, "the value has", jobValueBytesMax);
    return json;
  }

  /** `others` has the options besides `delay` and `retry`. */
  jobOptions(
    { queue, value }: { readonly queue: string; readonly value: string },
    options: unknown,
  ): { delayMs: number; retryMs: number[] | undefined; others: AnyJobOptions } {
    // A method has no client, and so no stream.
    const names = namesOf("jobs.add").filter((name) => name !== "output");
    const { delay, retry, ...given } = this.options(options, names);
    const others = this.#labeled(() => checkedJobOptions(queue, value, given));
    if (delay !== undefined && others.at !== undefined)
      throw this.#bad("`at` and `delay` are both given; give one of them");
    const retryMs = retry === undefined ? undefined : this.#pausesMs(retry);
    const delayMs = delay === undefined ? 0 : this.delayMs(delay);
    return { delayMs, retryMs, others };
  }

  #pausesMs(retry: unknown): number[] {
    if (Array.isArray(retry) && retry.length <= jobPausesMax) {
      return Array.from(retry, (pause) => this.delayMs(pause, "retry"));
    }
    throw this.#bad(`\`retry\` is a list of at most ${jobPausesMax} pauses, such as ["1s", "1m"]`);
  }

  #checkSendsTo(name: string, sender: AnyKind): void {
    if (sender.sendsTo?.includes(name) === true) return;
    const option = `{ sendsTo: ${JSON.stringify([...(sender.sendsTo ?? []), name])} }`;
    throw this.#bad(`${sender.name} may not send to ${name}; define it with the option ${option}`);
  }

  #checkSize(json: string, subject: string, bytesMax: number): void {
    const bytes = bytesBeyond(json, bytesMax);
    if (bytes === null) return;
    const advice = `the maximum is ${bytesMax}; put large data into a row, and pass its key`;
    throw callError("too_large", `${this.#label}: ${subject} ${bytes} bytes; ${advice}`);
  }

  #labeled<T>(check: () => T): T {
    try {
      return check();
    } catch (error) {
      throw KvError.is(error, "bad_request") ? this.#bad(error.message) : error;
    }
  }

  #bad(detail: string): KvError {
    return callError("bad_request", `${this.#label}: ${detail}`);
  }
}
