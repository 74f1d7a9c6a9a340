/**
 * `kv archive list`: the times that can be restored. It reads a few heads and the names of the objects. Only if objects are
 * missing, it reads all segments, to find the times that are left.
 */

import { exitCodes, type Report } from "../../node/process/exit.ts";
import { counted } from "../../server/store/format/counted.ts";
import { jsonLine, renderLine } from "../../server/store/format/terminal-text.ts";
import { ObjectCheck } from "./object-check.ts";
import { Archive, ArchiveDamaged, asColdResult } from "./read/archive.ts";
import type { ArchiveBase, SegmentHead, TimeSpan } from "./read/format.ts";
import {
  basesOf,
  isoTime,
  oldestNeededBy,
  recordedName,
  restorableTimes,
  spanText,
  type RestorableTimes,
} from "./read/heads.ts";
import { ArchiveProgress } from "./read/progress.ts";
import { ColdObject, type ObjectStore } from "./store/object-store.ts";

interface ListedTimes extends RestorableTimes {
  /** The spans of the head. They include the times that need a missing object. */
  readonly recorded: readonly TimeSpan[];
}

export async function listArchive(archive: Archive, isJson: boolean): Promise<Report> {
  const problems: string[] = [];
  const newest = await archive.newest((text) => problems.push(text));
  const missing = await missingCount(archive, newest);
  if (missing > 0)
    problems.push(
      `${counted(missing, "object is", "objects are")} missing; kv archive verify names ${missing === 1 ? "it" : "them"}`,
    );
  const { clusterId } = newest;
  const check = missing > 0 ? await checkSegments(archive, newest) : null;
  const times = restorableTimes(newest).map((each): ListedTimes => ({
    ...(check?.wholeOf(each) ?? each),
    recorded: each.spans,
  }));
  if (times.every(({ recorded }) => recorded.length === 0))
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
function rowsOfName(times: readonly ListedTimes[]): string[] {
  const present = times.filter(({ state }) => state !== "deleted");
  const ordered = [...times.filter(({ state }) => state === "deleted"), ...present];
  return ordered.flatMap((each, at) => rowsOf(each, at === ordered.length - 1));
}

function rowsOf({ recorded, spans, state }: ListedTimes, isLast: boolean): string[] {
  const rows = recorded.flatMap((span, at) => {
    const before = recorded[at - 1];
    const gap = before ? [`gap: ${spanText({ fromMs: before.toMs, toMs: span.fromMs })}`] : [];
    return [...gap, ...rowsOfSpan(span, spans)];
  });
  if (state === "recorded") return rows;
  if (state === "awaits_base") return [...rows, "gap: no base yet"];
  return [...rows, isLast ? "deleted afterwards" : "deleted, and created again"];
}

/** The parts of a recorded span that are whole, and the lost parts around them. */
function rowsOfSpan(span: TimeSpan, whole: readonly TimeSpan[]): string[] {
  const parts = whole.filter(({ fromMs, toMs }) => fromMs >= span.fromMs && toMs <= span.toMs);
  if (parts.length === 0) return [`lost: ${spanText(span)}`];
  return [...parts, undefined].flatMap((part, at) => {
    const lost = { fromMs: parts[at - 1]?.toMs ?? span.fromMs, toMs: part?.fromMs ?? span.toMs };
    const rows = lost.fromMs < lost.toMs ? [`lost: ${spanText(lost)}`] : [];
    return part ? [...rows, spanText(part)] : rows;
  });
}

async function checkSegments({ store, key }: Archive, newest: SegmentHead): Promise<ObjectCheck> {
  const names = new Set((await store.list("base")).map((name) => `base/${name}`));
  const shown = new ArchiveProgress();
  const check = new ObjectCheck({
    archive: new Archive(withoutColdObjects(store), key),
    progress: shown.show,
    history: null,
    checkBase: ({ name }) =>
      Promise.resolve(names.has(name) ? null : new ArchiveDamaged(store, `${name} is missing`)),
  });
  await check.run(newest).finally(() => shown.end());
  return check;
}

/** An object in a cold storage class counts as missing, because its head cannot show which objects its times need. */
function withoutColdObjects(store: ObjectStore): ObjectStore {
  const nullIfCold = (error: unknown): null => asColdResult(error) && null;
  return {
    location: store.location,
    read: (name) => store.read(name).catch(nullIfCold),
    readPart: (name, offset, bytes) => store.readPart(name, offset, bytes).catch(nullIfCold),
    list: (folder) => store.list(folder),
    create: (name, bytes) => store.create(name, bytes),
    upload: (name, content) => store.upload(name, content),
    remove: (name) => store.remove(name),
  };
}

/** The first bases of the spans that begin after `first`. No earlier base can replace them. */
async function firstBasesOf(
  archive: Archive,
  first: SegmentHead,
  newest: SegmentHead,
): Promise<ArchiveBase[]> {
  const bases: ArchiveBase[] = [];
  for (const { name, spans } of restorableTimes(newest)) {
    const keyspacesIn = (head: SegmentHead) =>
      head.keyspaces.filter((each) => recordedName(each) === name);
    const knownMs = keyspacesIn(first)[0]?.point?.endMs ?? -1;
    for (const { fromMs } of spans.filter(
      (each) => each.fromMs > Math.max(knownMs, newest.first.timeMs),
    )) {
      const hasSpan = (head: SegmentHead): boolean =>
        head.timeMs >= fromMs &&
        keyspacesIn(head).every(({ point }) => point !== null && point.endMs >= fromMs);
      const found = await archive.search(newest, hasSpan).catch(asColdResult);
      if (!(found instanceof ColdObject) && found.after !== null)
        bases.push(...basesOf({ keyspaces: keyspacesIn(found.after) }));
    }
  }
  return bases;
}

async function missingCount(archive: Archive, newest: SegmentHead): Promise<number> {
  const found = await archive.headFrom(newest.first.sequence, newest.sequence).catch(asColdResult);
  const first = found === null || found instanceof ColdObject ? newest : found;
  const oldest = Math.min(newest.first.sequence, oldestNeededBy(first));
  const count = await archive.missingCount(
    [...[first, newest].flatMap(basesOf), ...(await firstBasesOf(archive, first, newest))],
    oldest,
    newest.sequence,
  );
  // The archiver may have deleted the oldest objects meanwhile.
  const now = count === 0 ? newest : await archive.newest(() => {});
  return now.first.sequence === newest.first.sequence ? count : missingCount(archive, now);
}
