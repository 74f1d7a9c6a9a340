/**
 * The keys that a request names. It finds them missing after their deadline, however late the sweep is
 * (`server/replica/loop/named-expiry.ts`). Leases are left out: a renewal counts until the leader has ended the lease.
 */

import type { Command, ExpireCommand } from "../commands/command.ts";
import type { TransactionCondition } from "../commands/transaction.ts";
import type { KeyNeed, Need } from "../port/prefetch.ts";
import { leaseOfKey } from "../rows/hidden-rows.ts";
import type { RowReader } from "../rows/rows.ts";
import { declaredNeeds, needsOfWork, visitParts, type Work } from "./declared-needs.ts";
import { placesOfKey } from "../rows/addressed-rows.ts";

const namesItsKey = ({ kind }: TransactionCondition): boolean =>
  kind !== "holder" && kind !== "unchanged";

/** With `rows`, the names that the domains give to the stored values follow the keys. */
export function namedKeysOf(commands: readonly Command[], rows: RowReader | null): string[] {
  const { namesOfValue } = declaredNeeds();
  const [keys, ofValues] = [new Set<string>(), new Set<string>()];
  const names = {
    timeMs: 0,
    key(key: string, use: KeyNeed["use"]): void {
      if (leaseOfKey(key) === null) keys.add(key);
      if (rows === null || typeof use === "string" || use.value === undefined) return;
      for (const namesOf of namesOfValue)
        for (const name of namesOf(rows, key, use.value)) ofValues.add(name);
    },
    condition(condition: TransactionCondition): void {
      if (namesItsKey(condition)) names.key(condition.key, "read");
    },
    work: (work: Work): void => needsOfWork(work).names(work, names),
    expire(command: ExpireCommand): void {
      for (const key of command.keys ?? []) names.key(key, "delete");
    },
  };
  for (const command of commands) visitParts(command, names);
  return [...keys, ...ofValues];
}

/** The keys that a read names are the keys among its needs. */
export function namedKeysIn(needs: readonly Need[]): string[] {
  const keys = new Set<string>();
  for (const need of needs)
    if (need.kind === "key" && leaseOfKey(need.key) === null) keys.add(need.key);
  return [...keys].flatMap(placesOfKey);
}
