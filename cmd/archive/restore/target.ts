/** `--at` and `--revision`: the state that a restore from an archive should reach. */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { UsageError } from "../../../node/process/exit.ts";
import { isLikeSeconds, parseTimePoint } from "../../../server/store/format/time-point.ts";

export const targetFlags = {
  at: {
    value: "TIME",
    help: 'Restore an archive to this time, such as 2026-12-26T09:30:00Z or "20m ago" (default: its end)',
  },
  revision: { value: "N", help: "Restore an archive to this revision of one shard" },
} as const;

export type RestoreTarget =
  | { readonly kind: "newest" }
  | { readonly kind: "time"; readonly ms: number }
  | { readonly kind: "revision"; readonly revision: number };

export type TargetFlags = { readonly [Name in keyof typeof targetFlags]?: string | undefined };

/** Whether a user has named an archive, and not the file of a backup. */
export const isArchiveLocation = (text: string): boolean =>
  /^\w+:\/\//.test(text) ||
  (existsSync(join(text, "log")) && !existsSync(join(text, "hard-state")));

export function restoreTargetOf({ at, revision }: TargetFlags, nowMs: number): RestoreTarget {
  if (at !== undefined && revision !== undefined)
    throw new UsageError("--at cannot be combined with --revision; use one of them");
  if (at !== undefined) return { kind: "time", ms: timeOf(at, nowMs) };
  if (revision === undefined) return { kind: "newest" };
  if (/^\d+$/.test(revision) && Number.isSafeInteger(Number(revision)))
    return { kind: "revision", revision: Number(revision) };
  throw new UsageError(
    `--revision ${JSON.stringify(revision)} is not a revision; use a whole number`,
  );
}

function timeOf(text: string, nowMs: number): number {
  const plain = text
    .trim()
    .replace(/^(\S+[a-z]) ago$/, "-$1")
    .replace(/^(\d{4}-\d\d-\d\d) /, "$1T")
    .replace(/(:\d\d)[.,](\d{1,3})\d*/, "$1.$2")
    .replace(/(:[\d.]+) ?([+-]\d\d)(\d\d)$/, "$1$2:$3");
  const time = parseTimePoint(plain);
  if (time !== null && !isLikeSeconds(time)) return time > 0 ? time : nowMs + time;
  throw new UsageError(
    `--at ${JSON.stringify(text)} is not a time; use one with a zone, such as 2026-12-26T09:30:00Z, or "20m ago", or milliseconds since 1970`,
  );
}
