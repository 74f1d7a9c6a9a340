/**
 * Executes `expire`, the only command that compares deadlines with the time. All other commands and queries take a row for
 * alive until this command has deleted it. So a row that was missing once never returns, whatever the clocks do.
 */

import { namedKeysMax, type ExpireCommand, type ExpiredResult } from "../commands/command.ts";
import { isOverdue, type Moment } from "../commands/dates.ts";
import { expiredPerEntry } from "../rows/deadlines.ts";
import { heldDatesKey, leaseOfKey } from "../rows/hidden-rows.ts";
import { kindOfRow } from "../rows/row-kinds.ts";
import type { Index } from "../../raft/entry.ts";
import type { Rules } from "./newest-rules.ts";
import type { RowReader, Rows, RowState } from "../rows/rows.ts";
import { placesOfKey } from "../rows/addressed-rows.ts";

/** Deletes overdue rows until `expiredPerEntry` is reached. A lease is deleted together with all its keys. */
export function expire(
  rows: Rows,
  command: ExpireCommand,
  { revision, rules }: { readonly revision: Index; readonly rules: Rules },
): ExpiredResult {
  const wallMs = command.wallMs === undefined || areDatesHeld(rows) ? undefined : command.wallMs;
  const now = { timeMs: rows.timeMs, wallMs };
  const named = command.keys && keysFor(rows, command.keys);
  const overdue =
    named?.filter((key) => isOverdue(deadlineOf(rows, key), now)) ?? earliest(rows, now);
  const keys: string[] = [];
  let swept = 0;
  for (const next of overdue) {
    if (rules.outlivesDeadline(rows, next)) {
      rows.touch(next, undefined);
      if (keys.length + ++swept >= expiredPerEntry) break;
      continue;
    }
    const lease = leaseOfKey(next);
    const leased = lease === null ? [] : rows.leased.keysOf(lease);
    for (const key of [...leased, next]) {
      rows.remove(key, "expire");
      keys.push(key);
    }
    swept += kindOfRow(next)?.expiry?.after?.(rows, next, revision) ?? 0;
    if (keys.length + swept >= expiredPerEntry) break;
  }
  return { op: "expired", keys };
}

export const outlivesDeadline = (rows: RowReader, key: string): boolean =>
  kindOfRow(key)?.expiry?.outlives?.(rows, key) === true;

/** The keys that the names in an `expire` stand for. */
function keysFor(rows: RowReader, names: readonly string[]): readonly string[] {
  const ruleOf = (name: string) => kindOfRow(name)?.expiry?.standsFor;
  const keys = names.flatMap((name) => ruleOf(name)?.(rows, name) ?? placesOfKey(name));
  const isPlain = keys.length === names.length && !names.some((name) => ruleOf(name));
  return isPlain ? names : [...new Set(keys)];
}

/**
 * The overdue keys, the earliest first. Times to live and dates take turns, so that neither kind waits for the other.
 * The caller must delete each row, or its deadline, before it takes the next key.
 */
function* earliest(rows: Rows, now: Moment): Generator<string> {
  const kinds = now.wallMs === undefined ? (["next"] as const) : (["next", "nextDate"] as const);
  for (let hasMore = true; hasMore;) {
    hasMore = false;
    for (const kind of kinds) {
      const next = rows.deadlines[kind];
      if (next === null || !isOverdue(next.timeMs, now)) continue;
      hasMore = true;
      yield next.key;
    }
  }
}

/** The `expiresMs` of a row. It does not read the value of a row without a deadline. */
export const deadlineOf = (rows: RowState, key: string): number | undefined =>
  rows.deadlines.has(key) ? rows.get(key)?.expiresMs : undefined;

export const areDatesHeld = (rows: RowReader): boolean => rows.revisions(heldDatesKey) !== null;

/** The commands that delete the overdue rows among `keys`. */
export function expireCommandsOf(keys: readonly string[]): ExpireCommand[] {
  const commands: ExpireCommand[] = [];
  for (let at = 0; at < keys.length; at += namedKeysMax)
    commands.push({ op: "expire", keys: keys.slice(at, at + namedKeysMax) });
  return commands;
}
