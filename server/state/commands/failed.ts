/** The result of an operation that makes its transaction fail. */

import type { RejectionReason } from "./rejection.ts";
import type { FailedResult } from "./transaction.ts";

export type Failed = Pick<FailedResult, "op" | "why">;

export const rejected = (
  reason: RejectionReason,
  key: string | null,
  ...numbers: (number | bigint)[]
): Failed => ({ op: "failed", why: { reason, key, numbers: numbers.map(BigInt) } });
