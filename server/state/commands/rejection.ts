/**
 * The reason why an operation of a transaction failed. The results of idempotent requests are stored in the
 * replicated state, so a rejection is a code with a key and numbers, never a sentence. Each version can use
 * its own words, and nodes of two versions still store equal results.
 */

import type { FieldValue } from "../../domains/indexes/state/field-index.ts";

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
  "duplicate",
  "tooManyElements",
  "tooDeep",
  "tooManyEntries",
  "keyOfQueue",
  "streamUnknown",
  "streamDiffers",
  "streamType",
  "streamOwned",
  "streamClosed",
  "streamMoved",
  "streamSeq",
  "producerFenced",
  "producerGap",
  "epochUnstarted",
  "streamOfStep",
  "streamKeep",
  "uncomparable",
] as const;

export type RejectionReason = (typeof rejectionReasons)[number];

export interface Rejection {
  readonly reason: RejectionReason;
  /** The key of the operation, or null for reasons that do not concern one key. */
  readonly key: string | null;
  /**
   * Numbers that explain the reason, in this order:
   *
   * - `deadlinesFull`, `leasedKeysFull`, `rangeTooLarge`, `stepsFull`, `tooManyElements`, `tooDeep`, `tooManyEntries`: the maximum
   * - `leaseGone`: the lease
   * - `leaseFull`: the lease, the maximum
   * - `tokenGone`: the token
   * - `belowMinimum`, `aboveMaximum`: the current value, the bound
   * - `valueTooLong`: the length, the maximum
   * - `resultsTooLarge`: the maximum of bytes, the maximum of rows
   * - `streamClosed`, `streamMoved`: `start` and `at` of the last offset
   * - `streamKeep`: the time for which the stream keeps a message, or 0 if it keeps all
   * - `uncomparable`: the position of the field in the index
   * - `producerFenced`: the epoch of the producer
   * - `producerGap`, `epochUnstarted`: the next sequence number of the producer
   */
  readonly numbers: readonly bigint[];
  /** Set exactly for the reasons in `indexReasons`. */
  readonly violation?: IndexViolation;
}

/** The reasons for which a strict index rejects the value of a key. */
export const indexReasons: readonly RejectionReason[] = [
  "duplicate",
  "tooManyElements",
  "tooDeep",
  "uncomparable",
];

export interface IndexViolation {
  readonly prefix: string;
  readonly fields: readonly string[];
  /** With `duplicate`: the value of each field. A text has at most `fieldTextLengthMax` code points. */
  readonly values: readonly FieldValue[];
  /** With `duplicate`: the other key with these values. Null if the caller may not read it. */
  readonly holder: string | null;
}

/** Maximum number of `numbers` in a rejection. */
export const rejectionNumbersMax = 2;

const tooLarge: readonly RejectionReason[] = [
  "rangeTooLarge",
  "valueTooLong",
  "resultsTooLarge",
  "stepsFull",
  "tooManyElements",
  "tooDeep",
  "tooManyEntries",
];
const notFound: readonly RejectionReason[] = [
  "leaseGone",
  "tokenGone",
  "jobUnknown",
  "streamUnknown",
];

/** The failure code that the client gets. */
export function rejectionCode(
  reason: RejectionReason,
): "bad_request" | "conflict" | "duplicate" | "too_large" | "not_found" {
  if (reason === "duplicate") return reason;
  if (reason === "uncomparable") return "bad_request";
  if (tooLarge.includes(reason)) return "too_large";
  return notFound.includes(reason) ? "not_found" : "conflict";
}
