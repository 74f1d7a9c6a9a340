/** Checks the options of an adapter by the rules of its client. */

import { exactOptions, warnOfUnknown } from "../requests/option-checks.ts";
import type { CheckedMethod } from "../requests/option-names.ts";
import { rulesIn } from "../requests/rules.ts";
import { warnOnConsole } from "../values/warning.ts";

/** Without an edition, an unknown option gets only a warning, even with `strictOptions`, because 1.2.0 has accepted it. */
export function adapterOptions<T extends object>(
  adapter: CheckedMethod,
  kv: object,
  options: T,
): T {
  const rules = rulesIn(kv);
  if (rules?.edition !== undefined) return exactOptions.check(adapter, options);
  return warnOfUnknown(adapter, options, rules?.warn ?? warnOnConsole);
}
