/** A new job as JSON, for `jobs.add` and for the operation `addJob` of a transaction. */

import type { Value } from "../values/bytes.ts";
import { badArgument } from "../values/error.ts";
import { millisecondsOf, type Duration } from "../values/time.ts";
import {
  bothNamesText,
  jobOptionsInOrder,
  type AnyJobOptions,
  type JobId,
  type JobOption,
} from "../wire/job-options.ts";
import { jsonOfValue, pauseJson } from "./request-parts.ts";

export interface OutputOptions {
  /**
   * A stream from `kv.stream`. It is created with the job, so that a reader finds it before a step writes it through `job.output`.
   * If the job ends before a step has closed the stream, its readers get `not_found`. It needs `id`, and allows no `idUntil`.
   */
  readonly output?: { readonly name: string; creating(): unknown } | undefined;
}

export function jobIdText(id: JobId, outcome?: "not_applied", field = "id"): string {
  const given: unknown = id;
  if (typeof given === "string") return given;
  if (typeof given === "bigint" || Number.isFinite(given)) return String(id);
  throw badArgument(`\`${field}\` is a string or a number, such as "order-41"`, field, { outcome });
}

export function wallMsOf(at: Date | number, field: string): number {
  // The `Date` of another realm is no instance of this one.
  const ms = typeof at === "number" ? at : (at as Partial<Date>).getTime?.();
  // The nodes reject a small number, which may be seconds. An early `Date` is only a time that has passed.
  const leastMs = typeof at === "number" ? -Infinity : Date.UTC(2_000, 0);
  if (ms !== undefined && Number.isSafeInteger(Math.ceil(ms)))
    return Math.max(leastMs, Math.ceil(ms));
  const detail = `\`${field}\` is a valid Date, or a number of milliseconds since 1970`;
  throw badArgument(detail, field, { outcome: "not_applied" });
}

/** Checks only what JSON would lose. The nodes check the limits. */
function optionJson(option: JobOption, given: unknown): unknown {
  const { name } = option;
  switch (option.kind) {
    case "name":
      return jobIdText(given as JobId, "not_applied", name);
    case "date":
      return wallMsOf(given as Date | number, name);
    case "pause":
      return pauseJson(given as Duration, name);
    case "duration":
      return `${millisecondsOf(given as Duration, name, "not_applied")}ms`;
    case "count": {
      // JSON would turn NaN into null, which means that the option is not set.
      if (Number.isFinite(given)) return given;
      const detail = `\`${name}\` is a whole number from ${option.min} to ${option.max}`;
      throw badArgument(detail, name, { outcome: "not_applied" });
    }
    case "choice":
    case "contentType":
    case "keys":
    case "pauses":
      return given;
  }
}

const furtherOptions = jobOptionsInOrder("id", "idUntil").filter(({ isBasic }) => !isBasic);

export interface NewJobJson {
  readonly id?: string | undefined;
  readonly retry: readonly (string | 0)[] | undefined;
  readonly [field: string]: unknown;
}

export function newJobJson(value: Value, options: AnyJobOptions): NewJobJson {
  const { delay, retry, keysIfFailed, contentType } = options;
  if (!Array.isArray(retry ?? [])) {
    const detail = '`retry` is a list of pauses, such as ["1s", "1m"], or [] for a single try';
    throw badArgument(detail, "retry", { outcome: "not_applied" });
  }
  const json: Record<string, unknown> = {
    ...jsonOfValue(value),
    contentType,
    keysIfFailed,
    ...(delay === undefined ? {} : { delay: pauseJson(delay, "delay") }),
    retry: retry?.map((each: Duration) => pauseJson(each, "retry")),
  };
  for (const option of furtherOptions) {
    const given: unknown = options[option.name];
    // Programs without types pass null for an option that they do not set.
    if (given !== undefined)
      json[option.name] = given === null ? undefined : optionJson(option, given);
    // Nodes of 2.0.0 know only the name that they hold.
    if (option.standsFor === undefined || json[option.name] === undefined) continue;
    if (json[option.standsFor] !== undefined)
      throw badArgument(bothNamesText(option), option.name, { outcome: "not_applied" });
    [json[option.standsFor], json[option.name]] = [json[option.name], undefined];
  }
  return json as NewJobJson;
}
