/** `kv archive list`: the times that can be restored. It reads the newest head and the names of the objects, and not their content. */

import { exitCodes, type Report } from "../../node/process/exit.ts";
import { counted } from "../../server/store/format/counted.ts";
import { jsonLine, renderLine } from "../../server/store/format/terminal-text.ts";
import { asColdResult, type Archive } from "./read/archive.ts";
import type { SegmentHead } from "./read/format.ts";
import {
  basesOf,
  isoTime,
  oldestNeededBy,
  restorableTimes,
  spanText,
  type RestorableTimes,
} from "./read/heads.ts";
import { ColdObject } from "./store/object-store.ts";

export async function listArchive(archive: Archive, isJson: boolean): Promise<Report> {
  const problems: string[] = [];
  const newest = await archive.newest((text) => problems.push(text));
  const missing = await missingCount(archive, newest);
  if (missing > 0)
    problems.push(
      `${counted(missing, "object is", "objects are")} missing; kv archive verify shows the times that are lost`,
    );
  const { clusterId } = newest;
  const times = restorableTimes(newest);
  if (times.every(({ spans }) => spans.length === 0))
    problems.push(
      "nothing can be restored, because no base is stored; the log of the archiver says why",
    );
  const keyspaces = times.map(({ name, state, spans }) => {
    return {
      name,
      state,
      spans: spans.map(({ fromMs, toMs }) => ({ from: isoTime(fromMs), to: isoTime(toMs) })),
    };
  });
  const width = Math.max(...times.map(({ name }) => name.length));
  const rows = [...new Set(times.map(({ name }) => name))].flatMap((name) =>
    rowsOfName(times.filter((each) => each.name === name)).map((row) =>
      renderLine(`${name.padEnd(width)}  ${row}`),
    ),
  );
  const lines = isJson
    ? [jsonLine({ clusterId, keyspaces, problems })]
    : [`archive of cluster ${clusterId}`, ...rows, ...problems.map((text) => `problem: ${text}`)];
  return { lines, code: problems.length === 0 ? exitCodes.done : exitCodes.refused };
}

/** A name can belong to one keyspace after the other. Deleted keyspaces are listed in the order of their deletion. */
function rowsOfName(times: readonly RestorableTimes[]): string[] {
  const present = times.filter(({ state }) => state !== "deleted");
  const ordered = [...times.filter(({ state }) => state === "deleted"), ...present];
  return ordered.flatMap((each, at) => rowsOf(each, at === ordered.length - 1));
}

function rowsOf({ spans, state }: RestorableTimes, isLast: boolean): string[] {
  const rows = spans.flatMap((span, at) => {
    const before = spans[at - 1];
    return before
      ? [`gap: ${spanText({ fromMs: before.toMs, toMs: span.fromMs })}`, spanText(span)]
      : [spanText(span)];
  });
  if (state === "recorded") return rows;
  if (state === "awaits_base") return [...rows, "gap: no base yet"];
  return [...rows, isLast ? "deleted afterwards" : "deleted, and created again"];
}

async function missingCount(archive: Archive, newest: SegmentHead): Promise<number> {
  const found = await archive.headFrom(newest.first.sequence, newest.sequence).catch(asColdResult);
  const first = found === null || found instanceof ColdObject ? newest : found;
  const oldest = Math.min(newest.first.sequence, oldestNeededBy(first));
  const count = await archive.missingCount(
    [first, newest].flatMap(basesOf),
    oldest,
    newest.sequence,
  );
  // The archiver may have deleted the oldest objects meanwhile.
  const now = count === 0 ? newest : await archive.newest(() => {});
  return now.first.sequence === newest.first.sequence ? count : missingCount(archive, now);
}
