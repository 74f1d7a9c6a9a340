/**
 * The reason why an operation of a transaction failed. The results of idempotent requests are stored in the
 * replicated state, so a rejection is a code with a key and numbers, never a sentence. Each version can use
 * its own words, and nodes of two versions still store equal results.
 */

/** The position of a reason is its code in stored results. Add new reasons at the end. */
export const rejectionReasons = [
  "deadlinesFull",
  "leaseGone",
  "leaseFull",
  "leasedKeysFull",
  "tokenGone",
  "rangeTooLarge",
  "notAnInteger",
  "integerOverflow",
  "belowMinimum",
  "aboveMaximum",
  "valueTooLong",
  "resultsTooLarge",
  "jobLost",
  "jobUnknown",
  "stepStored",
  "stepsFull",
] as const;

export type RejectionReason = (typeof rejectionReasons)[number];

export interface Rejection {
  readonly reason: RejectionReason;
  /** The key of the operation, or null for reasons that do not concern one key. */
  readonly key: string | null;
  /**
   * Numbers that explain the reason, in this order:
   *
   * - `deadlinesFull`, `leasedKeysFull`, `rangeTooLarge`, `stepsFull`: the maximum
   * - `leaseGone`: the lease
   * - `leaseFull`: the lease, the maximum
   * - `tokenGone`: the token
   * - `belowMinimum`, `aboveMaximum`: the current value, the bound
   * - `valueTooLong`: the length, the maximum
   * - `resultsTooLarge`: the maximum of bytes, the maximum of rows
   */
  readonly numbers: readonly bigint[];
}

/** Maximum number of `numbers` in a rejection. */
export const rejectionNumbersMax = 2;

const tooLarge: readonly RejectionReason[] = [
  "rangeTooLarge",
  "valueTooLong",
  "resultsTooLarge",
  "stepsFull",
];
const notFound: readonly RejectionReason[] = ["leaseGone", "tokenGone", "jobUnknown"];

/** The failure code that the client gets. */
export function rejectionCode(reason: RejectionReason): "conflict" | "too_large" | "not_found" {
  if (tooLarge.includes(reason)) return "too_large";
  return notFound.includes(reason) ? "not_found" : "conflict";
}
