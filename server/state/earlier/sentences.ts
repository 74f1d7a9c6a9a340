/**
 * Before the feature `result-codes` (0.2), the stored result of a rejected request had a sentence. Replay must store equal
 * bytes, so these sentences never change, even where their English could be better.
 */

import { assert } from "../../base/assert.ts";
import type { CommandResult } from "../commands/command.ts";
import { rejectionCode, type Rejection } from "../commands/rejection.ts";

/** Converts a rejection to the form that is stored, so that a repeated request gets an equal answer. */
export function withSentence(result: CommandResult): CommandResult {
  if (result.op !== "failed" || "sentence" in result.why) return result;
  const code = rejectionCode(result.why.reason);
  const isEarlier = code !== "duplicate" && code !== "bad_request" && code !== "forbidden";
  assert(isEarlier, "the reasons with these codes need the baseline");
  return { ...result, why: { code, sentence: releasedSentence(result.why) } };
}

function releasedSentence({ reason, key, numbers: [a, b] }: Rejection): string {
  const keyText = JSON.stringify(key);
  switch (reason) {
    case "deadlinesFull":
      return `there are ${a} keys with a TTL and leases already, which is the most; nothing was done`;
    case "leaseGone":
      return `there is no lease ${a}: it has expired or was revoked, or never was`;
    case "leaseFull":
      return `lease ${a} has ${b} keys already, which is the most`;
    case "leasedKeysFull":
      return `${a} keys have a lease already, which is the most`;
    case "tokenGone":
      return `nobody has the token ${a}`;
    case "rangeTooLarge":
      return `the range has more rows than the ${a} that are deleted at once; name a smaller one or a limit`;
    case "notAnInteger":
      return `the value of ${keyText} is not a decimal integer of 64 bits`;
    case "integerOverflow":
      return `the result for ${keyText} is not an integer of 64 bits`;
    case "belowMinimum":
      return `${keyText} is ${a} and would be below ${b}`;
    case "aboveMaximum":
      return `${keyText} is ${a} and would be above ${b}`;
    case "valueTooLong":
      return `the value of ${keyText} would be ${a} bytes long, the most is ${b}`;
    case "resultsTooLarge":
      return `the results are more than ${a} bytes or ${b} rows; ask for less`;
    default:
      // No node of that version applies an entry with a later reason.
      return "";
  }
}
