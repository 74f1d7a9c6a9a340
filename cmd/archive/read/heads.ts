/** Reads the head of a segment: names, the times that can be restored, and the objects that they need. */

import { defaultKeyspace } from "../../../server/state/catalog/catalog.ts";
import type { ArchiveBase, RecordedKeyspace, SegmentHead, TimeSpan } from "./format.ts";

type Named = Pick<RecordedKeyspace, "settings">;

export const recordedName = ({ settings }: Named): string => settings?.name ?? defaultKeyspace;

/** A keyspace that is deleted and created again has another id. */
export const recordedId = ({ settings }: Named): number => settings?.id ?? 0;

export const isoTime = (ms: number): string => new Date(ms).toISOString();

export const spanText = ({ fromMs, toMs }: TimeSpan): string =>
  `${isoTime(fromMs)} to ${isoTime(toMs)}`;

export const spansOf = ({
  earlier,
  point,
}: Pick<RecordedKeyspace, "earlier" | "point">): TimeSpan[] =>
  point === null ? earlier : [...earlier, { fromMs: point.sinceMs, toMs: point.endMs }];

/** The parts of the spans from `firstMs` on. */
export const spansFrom = (spans: readonly TimeSpan[], firstMs: number): TimeSpan[] =>
  spans
    .filter(({ toMs }) => toMs >= firstMs)
    .map(({ fromMs, toMs }) => ({ fromMs: Math.max(fromMs, firstMs), toMs }));

export interface RestorableTimes {
  readonly name: string;
  /** The time between two spans is a gap. */
  readonly spans: readonly TimeSpan[];
  /** `awaits_base`: the time after the last span is a gap. */
  readonly state: "recorded" | "awaits_base" | "deleted";
}

export function restorableTimes({ keyspaces, deleted, first }: SegmentHead): RestorableTimes[] {
  const present = keyspaces.map((each): RestorableTimes => {
    // The newest point stays, however old it is.
    const spans = spansFrom(spansOf(each), Math.min(first.timeMs, each.point?.endMs ?? 0));
    return { name: recordedName(each), spans, state: each.hasGap ? "awaits_base" : "recorded" };
  });
  return [...present, ...deleted.map((each) => ({ ...each, state: "deleted" as const }))];
}

export interface ArchiveGap extends TimeSpan {
  readonly keyspace: string;
  /** No base has ended the gap yet, so `toMs` is only the time of the head. */
  readonly isOpen: boolean;
}

/** The kept times that cannot be restored although the keyspace existed, in the order of their ends. */
export function gapsOf(head: SegmentHead): ArchiveGap[] {
  const gaps = restorableTimes(head).flatMap(({ name: keyspace, spans, state }) =>
    spans.flatMap(({ toMs: fromMs }, at) => {
      const toMs = spans[at + 1]?.fromMs ?? (state === "awaits_base" ? head.timeMs : null);
      return toMs === null ? [] : { keyspace, fromMs, toMs, isOpen: at === spans.length - 1 };
    }),
  );
  return gaps.sort((a, b) => a.toMs - b.toMs);
}

export const basesOf = ({ keyspaces }: Pick<SegmentHead, "keyspaces">): ArchiveBase[] =>
  keyspaces.flatMap(({ feeds, point }) =>
    [...feeds, ...(point?.shards ?? [])].flatMap(({ base }) => base ?? []),
  );

/** The oldest segment that the points of this head need. */
export const oldestNeededBy = (head: Pick<SegmentHead, "keyspaces" | "sequence">): number =>
  Math.min(head.sequence, ...basesOf(head).map(({ logFrom }) => logFrom));
