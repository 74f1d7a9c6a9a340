/** The defaults that `with` gives to the new jobs of a queue. They stay in the client, so they are deployed with the code. */

import { newJobJson } from "../requests/new-job.ts";
import { checkOptions } from "../requests/option-checks.ts";
import { badArgument } from "../values/error.ts";
import {
  jobOptionsInOrder,
  type AnyJobOptions,
  type JobOption,
  type JobOptionName,
} from "../wire/job-options.ts";

/** With a default `id`, the queue would drop all jobs but the first. */
export type JobDefaults = Omit<AnyJobOptions, "id">;

const allOptions = jobOptionsInOrder();

/** The options of a pair say the same thing in two ways, so each one replaces the other. */
const pairs: readonly (readonly JobOptionName[])[] = [
  ["keep", "keepResult"],
  ["delay", "at"],
  ["keepId", "idUntil"],
];

/** An option that is undefined keeps its default, and null removes it. */
function merged<O extends AnyJobOptions>(
  defaults: AnyJobOptions,
  options: O,
  applies: (option: JobOption) => boolean,
): O {
  const all: Record<string, unknown> = { ...(options as object) };
  for (const option of allOptions) {
    const { name } = option;
    const rivals = pairs.find((pair) => pair.includes(name)) ?? [name];
    const isGiven = rivals.some((each) => options[each] !== undefined);
    const value: unknown = isGiven || !applies(option) ? options[name] : defaults[name];
    if (value === undefined || value === null) delete all[name];
    else all[name] = structuredCopy(value);
  }
  return all as O;
}

/** The program may change its lists and dates later. */
const structuredCopy = (value: unknown): unknown =>
  Array.isArray(value) ? value.slice() : value instanceof Date ? new Date(value) : value;

/** A job without its group would escape the limit, the pause and the deletion of that group. */
const unsetGroup = (given: unknown) =>
  badArgument(`\`group\` is ${String(given)}; set it, or leave it out`, "group", {
    outcome: "not_applied",
  });

/** Throws `bad_request` if one of `given` is invalid. */
export function extendedDefaults(earlier: JobDefaults | null, given: JobDefaults): JobDefaults {
  const defaults = merged(earlier ?? {}, checkOptions("jobs.with", given), () => true);
  if ("group" in given && (given.group ?? null) === null) throw unsetGroup(given.group);
  newJobJson("", defaults);
  return defaults;
}

/** The options of one call. A default that refines an id or a group applies only to jobs that have one. */
export function withDefaults<O extends AnyJobOptions>(
  defaults: JobDefaults | null,
  options: O,
  applies: (option: JobOption) => boolean = () => true,
): O {
  if (defaults === null) return options;
  if (defaults.group !== undefined && (options.group as unknown) === null) throw unsetGroup(null);
  const hasId = (options.id ?? null) !== null;
  const hasGroup =
    (options.group === undefined ? (defaults.group ?? null) : options.group) !== null;
  return merged(
    defaults,
    options,
    (option) =>
      applies(option) &&
      (option.name !== "idUntil" || hasId) &&
      (option.name !== "groupMax" || hasGroup),
  );
}

/** A queue with a default group looks like the jobs of one customer, but all calls except `add` would reach those of the others. */
export function checkWholeQueue(defaults: JobDefaults | null, method: string): void {
  if (defaults?.group === undefined) return;
  const detail = `${method} concerns all groups, and a queue with a default \`group\` only adds jobs; call it on the queue without that default, or use \`group(name)\``;
  throw badArgument(detail, "group", { outcome: "not_applied" });
}

/** Without their group, the jobs of a schedule would escape its limit, its pause and its deletion. */
export function withScheduleDefaults<O extends AnyJobOptions>(
  defaults: JobDefaults | null,
  options: O,
): O {
  if (defaults?.group === undefined)
    return withDefaults(defaults, options, ({ isOfSchedules }) => isOfSchedules === true);
  const detail = "a schedule has no group; declare it on a queue without a default `group`";
  throw badArgument(detail, "group", { outcome: "not_applied" });
}
