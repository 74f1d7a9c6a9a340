/** `kv archive run` and `kv archive forget`. */

import { readdirSync, rmSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { exitCodes, StartError, type Report } from "../../../node/process/exit.ts";
import { createLog } from "../../../node/process/log.ts";
import { printStderr } from "../../../node/process/output.ts";
import { signalled } from "../../process/signals.ts";
import { temporaryDirectory } from "../../process/temporary-file.ts";
import type { Archive } from "../read/archive.ts";
import type { SegmentHead } from "../read/format.ts";
import { isoTime } from "../read/heads.ts";
import { Archiver, type ArchiverOptions } from "./archiver.ts";
import { GroupSource, otherClusterAdvice } from "./group-source.ts";
import { LagReport } from "./lag-report.ts";

/** Clocks of two machines may differ by this much. */
const skewMsMax = 60_000;

export type RunSettings = Omit<ArchiverOptions, "directory" | "log" | "start" | "keyspaces">;

export async function runArchiver(settings: RunSettings): Promise<Report> {
  const { archive, endpoints } = settings;
  const log = createLog({ level: "info", format: "text", wallMs: Date.now, write: printStderr });
  const end = await archive.end((text) => log.warn(text));
  const { clusterId, state } = await GroupSource.ofCluster(endpoints, null).state();
  const start = startOf(archive, clusterId, end);
  const directory = temporaryDirectory(`kv-archive-${process.pid}-`);
  try {
    removeAbandoned(directory);
    log.info(`archiving cluster ${clusterId} to ${archive.store.location}`);
    const archiver = new Archiver({
      ...settings,
      directory,
      log,
      start,
      keyspaces: state.keyspaces,
    });
    void signalled(null).then(() => archiver.stop());
    await archiver.run();
    return { lines: [], code: exitCodes.done };
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

function startOf(
  { store }: Archive,
  clusterId: string,
  { head, last }: Awaited<ReturnType<Archive["end"]>>,
): SegmentHead {
  if (head === null) {
    if (last > 0)
      throw new StartError(`${store.location} has only damaged segments; use another location`);
    return {
      clusterId,
      sequence: 0,
      timeMs: 0,
      first: { sequence: 1, timeMs: 0 },
      keyspaces: [],
      deleted: [],
    };
  }
  if (head.clusterId !== clusterId) {
    throw new StartError(
      `${store.location} has the archive of cluster ${head.clusterId}, and the endpoints belong to ${clusterId}; ${otherClusterAdvice}`,
    );
  }
  if (head.timeMs > Date.now() + skewMsMax) {
    throw new StartError(
      `${store.location} reaches ${isoTime(head.timeMs)}, which is in the future; correct the clock, or use another location`,
    );
  }
  if (head.sequence === last) return head;
  // No restore can pass the damaged segments, so every group needs a new base.
  return {
    ...head,
    sequence: last,
    keyspaces: head.keyspaces.map((each) => ({ ...each, feeds: [] })),
  };
}

/** Deletes the directories of killed archivers beside `own`. In a container, the last process may have had this id. */
function removeAbandoned(own: string): void {
  for (const name of readdirSync(dirname(own))) {
    const id = Number(/^kv-archive-(\d+)-\w{6}$/.exec(name)?.[1]);
    if (Number.isNaN(id) || name === basename(own) || (id !== process.pid && isRunning(id)))
      continue;
    try {
      rmSync(join(dirname(own), name), { recursive: true });
    } catch {
      // The directory belongs to another user.
    }
  }
}

function isRunning(processId: number): boolean {
  try {
    return process.kill(processId, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== "ESRCH";
  }
}

export async function forgetArchive(
  location: string,
  endpoints: readonly string[],
): Promise<Report> {
  const { clusterId } = await GroupSource.ofCluster(endpoints, null).state();
  if (!(await new LagReport(endpoints, { clusterId, location }).remove()))
    throw new StartError(
      "the cluster knows no such archive; use the location that kv health shows",
    );
  return {
    lines: [`the cluster no longer reports the lag of ${location}; its objects stay`],
    code: exitCodes.done,
  };
}
