/** A node rejects the unknown fields of an operation. This file handles the fields that would not reach the node unchanged. */

import { checkOptions, namesSetIn } from "../requests/option-checks.ts";
import { narrowingNames } from "../requests/option-names.ts";
import { optionsAtCall } from "../requests/options.ts";
import type { Rules } from "../requests/rules.ts";
import type { Operation } from "./transaction.ts";

export function checkedOperation<V>(given: Operation<V>, rules: Rules): Operation<V> {
  const { op } = given;
  const isOfEdition = op === "max" || op === "min" || op === "range" || op === "deleteRange";
  if (op === "incr" || (isOfEdition && rules.edition !== undefined))
    checkOptions(`the operation ${op}`, given, rules);
  if (op !== "deleteRange") return given;
  const copy = optionsAtCall(given);
  // The node must also see the options of an index that the operation inherits.
  for (const name of namesSetIn(given, narrowingNames))
    Reflect.set(copy, name, Reflect.get(given, name));
  return copy;
}
