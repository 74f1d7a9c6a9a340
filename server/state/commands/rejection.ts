/**
 * The reason why an operation of a transaction failed. The results of idempotent requests are stored in the
 * replicated state, so a rejection is a code with a key and numbers, never a sentence. Each version can use
 * its own words, and nodes of two versions still store equal results.
 */

import { assert, must } from "../../base/assert.ts";
import { domainTable } from "../../base/domain-tables.ts";
import type { Codec } from "./codecs.ts";

/** The reasons by domain. A domain adds a member with `declare module`, and declares each reason in its `rejections`. */
export interface RejectionReasons {
  readonly keys:
    | "deadlinesFull"
    | "rangeTooLarge"
    | "notAnInteger"
    | "integerOverflow"
    | "belowMinimum"
    | "aboveMaximum"
    | "valueTooLong"
    | "resultsTooLarge"
    | "noDeadlineToKeep";
  readonly leases: "leaseGone" | "leaseFull" | "leasedKeysFull" | "tokenGone";
}

export type RejectionReason = RejectionReasons[keyof RejectionReasons];

/** A domain may add members, which the `details` of its reasons store. */
export interface Rejection {
  readonly reason: RejectionReason;
  /** The key of the operation, or null for reasons that do not concern one key. */
  readonly key: string | null;
  /** Numbers that explain the reason. The `text` of its declaration names them. */
  readonly numbers: readonly bigint[];
}

/** Maximum number of `numbers` in a rejection. */
export const rejectionNumbersMax = 2;

/** The part of a reason's declaration that stored results depend on. `server/replica/requests/rejection-text.ts` has the rest. */
export interface StoredReason {
  /** From 0 to 127. It is unique among the reasons of all domains, and never changes. */
  readonly code: number;
  /** The failure code that the client gets. Default: `conflict`. */
  readonly failure?:
    | "bad_request"
    | "conflict"
    | "duplicate"
    | "too_large"
    | "not_found"
    | "forbidden";
  /** Stores the members that the domain adds to each rejection with this reason. */
  readonly details?: Codec<Partial<Rejection>>;
}

interface DeclaresReasons {
  readonly rejections?: Readonly<Record<string, StoredReason>>;
}

const table = domainTable((domains: readonly DeclaresReasons[]) => {
  const byName = new Map<string, StoredReason>();
  const byCode: RejectionReason[] = [];
  for (const [reason, each] of domains.flatMap((domain) =>
    Object.entries(domain.rejections ?? {}),
  )) {
    assert(!byName.has(reason), `one domain declares ${reason}`);
    assert(byCode[each.code] === undefined, `the code ${each.code} of ${reason} is unique`);
    byName.set(reason, each);
    byCode[each.code] = reason as RejectionReason;
  }
  return { byName, byCode };
});

/** The position of a reason is its code. */
export const rejectionReasons = (): readonly RejectionReason[] => table().byCode;

export const storedReason = (reason: RejectionReason): StoredReason =>
  must(table().byName.get(reason), "a domain declares each reason");

export const rejectionCode = (reason: RejectionReason): NonNullable<StoredReason["failure"]> =>
  storedReason(reason).failure ?? "conflict";
