/** A node rejects the unknown fields of an operation. This file handles the fields that would not reach the node unchanged. */

import { checkOptions } from "../requests/option-checks.ts";
import { optionsAtCall } from "../requests/options.ts";
import type { Operation } from "./transaction.ts";

export function checkedOperation<V>(given: Operation<V>): Operation<V> {
  const { op } = given;
  if (op === "incr" || op === "max" || op === "min" || op === "range" || op === "deleteRange")
    checkOptions(`the operation ${op}`, given);
  return op === "deleteRange" ? optionsAtCall(given) : given;
}
