/** The environment variables of flags that have no value, such as `KV_OPEN`. */

import { UsageError } from "../process/exit.ts";

const yes: readonly string[] = ["1", "true", "yes"];
const no: readonly string[] = ["", "0", "false", "no"];

export function isSet(variable: string): boolean {
  const text = process.env[variable] ?? "";
  const isYes = yes.includes(text.toLowerCase());
  if (isYes || no.includes(text.toLowerCase())) return isYes;
  throw new UsageError(`${variable}=${text} is not 1 or 0`);
}
