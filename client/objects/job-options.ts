/**
 * Checks the options of `self.addJob` against the limits of the nodes. A node would reject the transaction of all calls in a
 * batch, or a delivery long after the method has returned.
 */

import { newJobJson, type AddOptions, type GroupOptions } from "../requests/new-job.ts";
import { badArgument } from "../values/error.ts";
import { livesMsMax, pauseMsOf } from "../values/time.ts";
import { bytesBeyond, fitsInKey } from "./stored-size.ts";

const idBytesMax = 256;
const priorityMax = 100;
const groupMaxMax = 10_000;
const keyBytesMax = 2_048;
const failedKeysMax = 16;
const failedBytesMax = 1 << 20;
const [atMsMin, atMsMax] = [1e11, Date.UTC(5_000, 0)];

type JobOptions = AddOptions & GroupOptions;

/** Returns a copy that JSON can hold, without the options that are not set. Throws `bad_request`. */
export function checkedJobOptions(queue: string, value: string, given: JobOptions): JobOptions {
  const fields = Object.entries({ ...newJobJson("", given), value: undefined });
  const options: JobOptions = Object.fromEntries(
    fields.filter(([, each]) => (each ?? null) !== null),
  );
  const { priority = 0, at = atMsMin, contentType, keysIfFailed } = options;
  check(
    Number.isInteger(priority) && Math.abs(priority) <= priorityMax,
    "priority",
    `is a whole number from -${priorityMax} to ${priorityMax}`,
  );
  check(
    Number(at) >= atMsMin && Number(at) <= atMsMax,
    "at",
    "is a Date, or a number of milliseconds since 1970, before the year 5000",
  );
  const isType = typeof contentType === "string" && /^[ -~]{1,255}$/.test(contentType);
  check(
    contentType === undefined || isType,
    "contentType",
    "has 1 to 255 printable ASCII characters",
  );
  for (const name of ["keepId", "keepResult"] as const)
    check(
      pauseMsOf(options[name] ?? 0, name) <= livesMsMax,
      name,
      "is too long; use at most 3650d",
    );
  checkId(options);
  checkJobGroup(options);
  return keysIfFailed === undefined
    ? options
    : { ...options, keysIfFailed: failedKeys(queue, value, keysIfFailed) };
}

const isId = (id: unknown): boolean => fitsInKey(id, idBytesMax) && !/\p{Cc}/u.test(id);
const idForm = `has 1 to ${idBytesMax} bytes without control characters`;

function checkJobGroup({ group, groupMax, at, priority }: JobOptions): void {
  check(group === undefined || isId(group), "group", idForm);
  check(
    group === undefined || (at === undefined && !priority),
    "group",
    "allows neither `at` nor a `priority`",
  );
  if (groupMax === undefined) return;
  check(group !== undefined, "groupMax", "needs a `group`");
  check(
    Number.isInteger(groupMax) && groupMax >= 1 && groupMax <= groupMaxMax,
    "groupMax",
    `is a whole number from 1 to ${groupMaxMax}`,
  );
}

function checkId({ id, idUntil, keepId = 0 }: AddOptions): void {
  check(id === undefined || isId(id), "id", idForm);
  if (idUntil === undefined) return;
  check(["taken", "ended"].includes(idUntil), "idUntil", 'is "taken" or "ended"');
  check(isId(id) && keepId === 0, "idUntil", "needs an `id`, and no `keepId`");
}

function failedKeys(queue: string, value: string, given: unknown): string[] {
  const isOwn = (key: unknown): key is string =>
    fitsInKey(key, keyBytesMax) && key.startsWith(`${queue}/`);
  const keys = Array.isArray(given) ? given.filter(isOwn) : [];
  check(
    Array.isArray(given) && keys.length === given.length && keys.length <= failedKeysMax,
    "keysIfFailed",
    `is a list of at most ${failedKeysMax} keys that begin with ${queue}/`,
  );
  check(
    bytesBeyond(value, failedBytesMax / keys.length) === null,
    "keysIfFailed",
    `are too many for this value: together they would get more than ${failedBytesMax} bytes`,
  );
  return keys;
}

function check(holds: boolean, name: keyof JobOptions, rule: string): void {
  if (!holds) throw badArgument(`\`${name}\` ${rule}`, name);
}
