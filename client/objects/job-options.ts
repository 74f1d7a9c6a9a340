/**
 * Checks the options of `self.addJob` against the limits of the nodes. A node would reject the transaction of all calls in a
 * batch, or a delivery long after the method has returned.
 */

import { newJobJson } from "../requests/new-job.ts";
import { badArgument } from "../values/error.ts";
import { livesMsMax, pauseMsOf, type Duration } from "../values/time.ts";
import {
  atMsMax,
  atMsMin,
  jobNameBytesMax,
  jobOptionsInOrder,
  jobOptionTable,
  type AnyJobOptions,
  type JobOption,
  type JobOptionName,
} from "../wire/job-options.ts";
import { bytesBeyond, fitsInKey } from "./stored-size.ts";

const keyBytesMax = 2_048;
const failedKeysMax = jobOptionTable.keysIfFailed.lengthMax;
const failedBytesMax = 1 << 20;

const checkedOptions = jobOptionsInOrder("priority", "at", "contentType", "keepId", "keepResult");

/** Returns a copy that JSON can hold, without the options that are not set. Throws `bad_request`. */
export function checkedJobOptions(
  queue: string,
  value: string,
  given: AnyJobOptions,
): AnyJobOptions {
  const fields = Object.entries({ ...newJobJson("", given), value: undefined });
  const options: AnyJobOptions = Object.fromEntries(
    fields.filter(([, each]) => (each ?? null) !== null),
  );
  for (const option of checkedOptions) {
    const { name } = option;
    if (options[name] !== undefined) checkForm(option, options[name]);
    if (name === "idUntil") checkId(options);
    if (name === "group") checkJobGroup(options);
  }
  const { keysIfFailed } = options;
  return keysIfFailed === undefined
    ? options
    : { ...options, keysIfFailed: failedKeys(queue, value, keysIfFailed) };
}

function checkForm(option: JobOption, json: unknown): void {
  const { name } = option;
  switch (option.kind) {
    case "count": {
      const { min, max } = option;
      const fits = Number.isInteger(json) && Number(json) >= min && Number(json) <= max;
      return check(fits, name, `is a whole number from ${min} to ${max}`);
    }
    case "date": {
      const rule = "is a Date, or a number of milliseconds since 1970, before the year 5000";
      return check(Number(json) >= atMsMin && Number(json) <= atMsMax, name, rule);
    }
    case "contentType": {
      const isType = typeof json === "string" && /^[ -~]{1,255}$/.test(json);
      return check(isType, name, "has 1 to 255 printable ASCII characters");
    }
    case "pause":
    case "duration": {
      const fits = pauseMsOf(json as Duration, name) <= livesMsMax;
      return check(fits, name, "is too long; use at most 3650d");
    }
    case "name": {
      const isName = fitsInKey(json, jobNameBytesMax) && !/\p{Cc}/u.test(json);
      return check(isName, name, `has 1 to ${jobNameBytesMax} bytes without control characters`);
    }
    case "choice": {
      const rule = `is ${option.choices.map((each) => `"${each}"`).join(" or ")}`;
      return check(option.choices.includes(json as string), name, rule);
    }
    // `failedKeys` checks the keys, and `effect-inputs.ts` checks the pauses.
    case "keys":
    case "pauses":
  }
}

function checkJobGroup({ group, groupMax, priority }: AnyJobOptions): void {
  if (group === undefined) check(groupMax === undefined, "groupMax", "needs a `group`");
  else check(!priority, "group", "allows no `priority`");
}

function checkId({ id, idUntil, keepId = 0 }: AnyJobOptions): void {
  if (idUntil !== undefined)
    check(id !== undefined && keepId === 0, "idUntil", "needs an `id`, and no `keepId`");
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

function check(holds: boolean, name: JobOptionName, rule: string): void {
  if (!holds) throw badArgument(`\`${name}\` ${rule}`, name);
}
