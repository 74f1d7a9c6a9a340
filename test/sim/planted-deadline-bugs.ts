/** At least one mistake for each rule of `test/lab/deadlines/model.ts`. The deep part `simulations` plants all of them. */

import type { PlantedBug } from "./planted-bugs.ts";

const bugs: readonly PlantedBug[] = [
  {
    name: "a key returns, because a get only hides it",
    file: "server/replica/requests/time-left.ts",
    find: "{ ...answer, row: rowAt(answer.row, this.#now()) }",
    replace:
      "{ ...answer, row: msSince(answer.row.expiresMs, this.#now()) > 0 ? null : rowAt(answer.row, this.#now()) }",
    also: {
      file: "server/replica/requests/replica-reads.ts",
      find: 'const mayExpire = asked.meta.level !== "local"',
      replace: 'const mayExpire = asked.query.type !== "get"',
    },
  },
  {
    name: "a ttl ends early, because a sweep takes keys that are due soon",
    file: "server/state/keys/expire.ts",
    find: "!isOverdue(next.timeMs, now)",
    replace:
      '!isOverdue(next.timeMs - (kind === "next" && leaseOfKey(next.key) === null ? 50 : 0), now)',
  },
  {
    name: "a lease ends early, because its renewal counts half",
    file: "server/state/keys/lease-operations.ts",
    find: "rows.touch(row.key, rows.timeMs + ttlMs);",
    replace: "rows.touch(row.key, rows.timeMs + (ttlMs >> 1));",
  },
  {
    name: "a date ends early, by one clock that is ahead",
    file: "server/replica/condition/wall-clocks.ts",
    find: "nowMs + highMs",
    replace: "Infinity",
  },
  {
    name: "a date ends late, by one clock that is behind",
    file: "server/replica/condition/wall-clocks.ts",
    find: "nowMs + lowMs",
    replace: "0",
  },
  {
    name: "a date ends late, because requests do not wait for the time of day",
    file: "server/replica/loop/named-expiry.ts",
    find: "< clockWaitMs;",
    replace: "< 0;",
  },
  {
    name: "a write finds an overdue key",
    file: "server/replica/loop/named-expiry.ts",
    find: "expireCommandsOf(keys)",
    replace: "expireCommandsOf([])",
  },
  {
    name: "a read finds a key after its ttl",
    file: "server/replica/requests/overdue-reads.ts",
    find: "return isDue ?",
    replace: "return isDue && isDate(timeMs) ?",
  },
  {
    name: "a lease waits behind overdue keys",
    file: "server/replica/loop/replica.ts",
    find: "this.#overdueLeases.tick();",
    replace: "",
  },
  {
    name: "a touch is lost, because an update writes the date that it has read",
    file: "client/keys/update.ts",
    find: 'given ?? { ttl: "keep" }',
    replace: 'given ?? (row?.expiresAtMs ? { expiresAt: row.expiresAtMs } : { ttl: "keep" })',
  },
  {
    name: "an update moves the deadline, because it writes the ttl that it has read",
    file: "client/keys/update.ts",
    find: 'given ?? { ttl: "keep" }',
    replace: 'given ?? { ttl: (row?.expiresAtMs === undefined && restMsOf(row)) || "keep" }',
  },
  {
    name: "a read shows the ttl as of the last entry",
    file: "server/replica/requests/time-left.ts",
    find: "Math.min(leftMs, row.ttlMs ?? leftMs)",
    replace: "row.ttlMs",
  },
];

export const plantedDeadlineBugs: readonly PlantedBug[] = bugs.map((bug) => ({
  ...bug,
  name: `deadlines: ${bug.name}`,
  simulator: "deadlines",
}));
