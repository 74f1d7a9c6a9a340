/** The events of watches as JSON, for streams of lines and of server-sent events: changes, and leaders of elections. */

import { valueJson, rowJson, rowOfJson, type JsonRow } from "./json-row.ts";
import type { ElectionLeader, LeaderEvent } from "../sessions.ts";
import { index } from "../../raft/entry.ts";
import { dateOf } from "../../state/commands/dates.ts";
import type { Row } from "../../state/commands/row.ts";
import type { ChangeEvent, WatchEvent } from "../watching.ts";

// ------------------------------------------------------------------ changes

/** With `withBefore`, `prev` is the row before the change. It has no value if the history has dropped it. */
export function eventJson(event: WatchEvent, withBefore: boolean): object {
  if (event.type === "progress")
    return event.revisions
      ? { type: event.type, revisions: event.revisions }
      : { type: event.type, revision: event.revision };
  const { type, key, row, revision, isLast } = event;
  return {
    type,
    key,
    ...(row === null ? {} : valueJson(row.value)),
    revision,
    contentType: row?.contentType ?? undefined,
    prev: withBefore ? beforeJson(event) : undefined,
    last: isLast ? true : undefined,
  };
}

function beforeJson({ before, revisionsBefore, key }: ChangeEvent): object | undefined {
  // The time of day of a change is not stored, so a dated row has only its date.
  if (before !== null && dateOf(before.expiresMs) !== undefined)
    return { ...rowJson(before), ttlMs: undefined };
  if (before !== null) return rowJson(before);
  if (revisionsBefore === null) return undefined;
  const { revision, createRevision } = revisionsBefore;
  return { key, revision, createRevision };
}

export function eventLines(events: readonly WatchEvent[], withBefore: boolean): string {
  return events.map((event) => `${JSON.stringify(eventJson(event, withBefore))}\n`).join("");
}

/**
 * Events for a browser's `EventSource`, which names the last id when it connects again. Only the last change of
 * a revision has an id. So if the connection breaks within a revision, the browser gets all of it again.
 */
export function serverSentEvents(
  events: readonly WatchEvent[],
  withBefore: boolean,
  idSuffix = "",
): string {
  let text = "";
  for (const event of events) {
    const data = JSON.stringify(
      event.type === "progress" ? { revision: event.revision } : eventJson(event, withBefore),
    );
    const isWhole = event.type === "progress" || event.isLast;
    text += `${isWhole ? `id: ${event.revision}${idSuffix}\n` : ""}event: ${event.type}\ndata: ${data}\n\n`;
  }
  return text;
}

type EventJson = Omit<JsonRow, "revision"> & {
  readonly type?: unknown;
  readonly revision?: unknown;
  readonly last?: unknown;
  readonly prev?: JsonRow;
};

/** Reads a line of `eventLines`. Null if `json` is not an event. */
export function eventOfJson(json: unknown): WatchEvent | null {
  if (typeof json !== "object" || json === null) return null;
  const { type, key, revision: number, last, prev, ...rest } = json as EventJson;
  if (!Number.isSafeInteger(number)) return null;
  const revision = index(number as number);
  if (type === "progress") return { type, revision };
  if (typeof key !== "string") return null;
  if (type !== "put" && type !== "delete" && type !== "expire") return null;
  const row: Row | null = type === "put" ? rowOfJson({ ...rest, key, revision }) : null;
  const knowsBefore = prev?.value !== undefined || prev?.valueBase64 !== undefined;
  const before = prev !== undefined && knowsBefore ? rowOfJson(prev) : null;
  const revisionsBefore =
    prev === undefined
      ? null
      : { revision: prev.revision, createRevision: prev.createRevision ?? prev.revision };
  return { type, key, row, revision, isLast: last === true, before, revisionsBefore };
}

// ------------------------------------------------------------------ leaders

export const leaderJson = (leader: ElectionLeader | null) =>
  leader === null ? null : { ...valueJson(leader.value), token: leader.token };

/** Without the type, because a server-sent event has a field for it. */
export function leaderEventFields(event: LeaderEvent): object {
  const { revision } = event;
  return event.type === "leader" ? { leader: leaderJson(event.leader), revision } : { revision };
}

export const leaderEventJson = (event: LeaderEvent): object => ({
  type: event.type,
  ...leaderEventFields(event),
});
