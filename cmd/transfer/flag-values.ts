/** No flag of an export or an import takes an empty value, which is usually that of an unset variable. */

import type { FlagValues } from "../../node/config/flag.ts";
import { UsageError } from "../../node/process/exit.ts";

/** Throws a `UsageError`. */
export function requireValues(flags: FlagValues): void {
  for (const [name, value] of Object.entries(flags))
    if (value === "") throw new UsageError(`--${name} is empty; give a value, or omit the flag`);
}
