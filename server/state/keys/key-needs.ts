/** The rows of the operations on keys and on leases (`declared-needs.ts`). They are known without the state, so none is rehearsed. */

import type { ExpireCommand } from "../commands/command.ts";
import { expiresMsOf, storedDate, type NewDeadline } from "../commands/dates.ts";
import { prefixRange } from "../commands/key-range.ts";
import { rangeRowsMax, resultBytesMax } from "../commands/transaction.ts";
import type { KeyNeed, PlannedRow, RangeNeed } from "../port/prefetch.ts";
import { heldDatesKey, leaseKey, leaseOfKey, placeKey, queuePrefix } from "../rows/hidden-rows.ts";
import {
  declaredNeeds,
  noOthers,
  type DomainNeeds,
  type NeedList,
  type WorkNeeds,
} from "./declared-needs.ts";

/** A row with a number. */
const smallRow: PlannedRow = { valueBytes: 20 };

const ofKey = (use: KeyNeed["use"]): WorkNeeds<{ readonly key: string }> => ({
  names: ({ key }, names) => names.key(key, use),
  others: noOthers,
});

const withDeadline: WorkNeeds<{ readonly key: string } & NewDeadline> = {
  names: (work, names) =>
    names.key(work.key, { ...smallRow, expiresMs: expiresMsOf(work, names.timeMs) }),
  others: noOthers,
};

function rangeNeed(range: RangeNeed["range"], limit: number, use: RangeNeed["use"]): RangeNeed {
  const bytesMax = use === "read" ? resultBytesMax : Infinity;
  return { kind: "range", range, limit: Math.min(limit, rangeRowsMax), use, bytesMax };
}

export const needOfFirstPlace = (queue: string): RangeNeed =>
  rangeNeed(prefixRange(queuePrefix(queue)), 1, "keys");

function addLease(list: NeedList, lease: number, use: "count" | "delete"): void {
  list.key(leaseKey(lease), use === "count" ? "read" : use);
  list.add({ kind: "lease", lease, use });
}

function addExpiry({ keys, wallMs }: ExpireCommand, list: NeedList): void {
  for (const key of keys ?? []) {
    const lease = leaseOfKey(key);
    if (lease !== null) list.add({ kind: "lease", lease, use: "delete" });
  }
  if (keys !== undefined) return;
  list.add({ kind: "expiry", timeMs: list.timeMs });
  for (const need of declaredNeeds().behindSweep) list.add(need);
  if (wallMs !== undefined) list.add({ kind: "expiry", timeMs: storedDate(wallMs) });
}

export const keyNeeds: DomainNeeds = {
  operations: {
    put: {
      names(put, names) {
        const { key, value, lease } = put;
        const expiresMs = expiresMsOf(put, names.timeMs);
        names.key(key, { valueBytes: value.byteLength, expiresMs, lease, value });
      },
      others({ lease }, list) {
        if (lease !== undefined) addLease(list, lease, "count");
      },
    },
    get: ofKey("read"),
    revision: ofKey("read"),
    delete: ofKey("delete"),
    getdel: ofKey("delete"),
    touch: withDeadline,
    incr: withDeadline,
    max: ofKey(smallRow),
    min: ofKey(smallRow),
    append: {
      names: ({ key, value }, names) => names.key(key, { ...smallRow, value, isAppended: true }),
      others: noOthers,
    },
    range: { others: ({ range, limit }, list) => list.add(rangeNeed(range, limit, "read")) },
    deleteRange: {
      others: ({ range, limit }, list) =>
        list.add(rangeNeed(range, limit ?? rangeRowsMax, "delete")),
    },
    holdDates: { names: (_, names) => names.key(heldDatesKey, smallRow), others: noOthers },
    resumeDates: { names: (_, names) => names.key(heldDatesKey, "delete"), others: noOthers },
    expire: {
      names({ keys = [] }, names) {
        for (const key of keys) names.key(key, "delete");
      },
      others: addExpiry,
    },
  },
};

export const leaseNeeds: DomainNeeds = {
  operations: {
    leaseGrant: { others: noOthers },
    leaseRenew: { others: ({ lease }, list) => list.key(leaseKey(lease), smallRow) },
    leaseRevoke: { others: ({ lease }, list) => addLease(list, lease, "delete") },
    join: {
      others({ key, lease }, list) {
        if (lease !== null) addLease(list, lease, "count");
        list.add(needOfFirstPlace(key));
      },
    },
    leave: {
      names: ({ key, token }, names) => names.key(placeKey(key, token), "delete"),
      others: ({ token }, list) => addLease(list, token, "delete"),
    },
    setValue: {
      names: ({ key, token, value }, names) =>
        names.key(placeKey(key, token), { valueBytes: value.byteLength }),
      others: noOthers,
    },
  },
};
