/**
 * A row has at most one deadline, in `expiresMs`. There are two kinds:
 *
 *   time to live   a log time. The log time stands still while the cluster is down, so the row never expires early.
 *   date           a time of day, plus `firstStoredDate`. It holds over an outage, and in a copy of the data.
 *
 * Both kinds share a column and an index, in which all dates come after all log times. So tables, checksums, snapshots and
 * the history need not know the difference.
 */

/** No log time reaches this number. */
export const firstStoredDate: number = 2 ** 52;

/** The year 2000. A smaller number is probably in seconds. */
export const dateMsMin = 946_684_800_000;
/** The end of the year 9999. */
export const dateMsMax = 253_402_300_799_999;

/** The `expiresMs` of a row that expires at this date. */
export const storedDate = (dateMs: number): number => firstStoredDate + dateMs;

export const isDate = (expiresMs: number): boolean => expiresMs >= firstStoredDate;

/** The date of a row, in milliseconds since 1970. Undefined if the row has a time to live, or no deadline. */
export const dateOf = (expiresMs: number | undefined): number | undefined =>
  expiresMs !== undefined && isDate(expiresMs) ? expiresMs - firstStoredDate : undefined;

/** The deadline that an operation sets. It has at most one of `ttlMs` and `expiresAtMs`. */
export interface NewDeadline {
  /** Time to live, counted from the entry's log time. */
  readonly ttlMs?: number;
  /** A date from `dateMsMin` to `dateMsMax`, which may have passed. */
  readonly expiresAtMs?: number;
  /** The date had passed when a node took the request. The operation then ends by deleting the row, unless dates are held. */
  readonly hasPassed?: true;
}

/** The `expiresMs` of a row that gets this deadline at the log time `timeMs`. */
export function expiresMsOf(
  { ttlMs, expiresAtMs }: NewDeadline,
  timeMs: number,
): number | undefined {
  if (ttlMs !== undefined) return timeMs + ttlMs;
  return expiresAtMs === undefined ? undefined : storedDate(expiresAtMs);
}

/** One moment, on the clocks of both kinds of deadline. */
export interface Moment {
  /** The log time. */
  readonly timeMs: number;
  /** The time of day. If it is undefined, no date has passed. */
  readonly wallMs: number | undefined;
}

/** The time since a deadline. It is negative before the deadline. */
export const msSince = (expiresMs: number, { timeMs, wallMs = 0 }: Moment): number =>
  (isDate(expiresMs) ? storedDate(wallMs) : timeMs) - expiresMs;

/** Times are whole milliseconds. A row expires after its last millisecond, not during it. */
export const isOverdue = (expiresMs: number | undefined, now: Moment): boolean =>
  expiresMs !== undefined && msSince(expiresMs, now) > 0;
