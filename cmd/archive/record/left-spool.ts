/** Uploads the spool of a cluster that is gone. After a lost site, it has the only copy of the last writes. */

import { StartError } from "../../../node/process/exit.ts";
import { isoTime } from "../read/heads.ts";
import type { ArchiveClock } from "./archive-clock.ts";
import type { ArchiverPorts } from "./ports.ts";
import { SpoolFiles } from "./spool-files.ts";
import { Spool } from "./spool.ts";
import { Troubles } from "./troubles.ts";

const lookMs = 50;

interface LeftSpoolOptions extends Pick<ArchiverPorts, "archive" | "directory" | "log"> {
  readonly clock: ArchiveClock;
}

/**
 * `clusterId` is the cluster at the endpoints, or null if none responds. Does nothing if the spool belongs to that cluster.
 * Rejects if the store fails, and then keeps the spool.
 */
export async function uploadLeftSpool(
  options: LeftSpoolOptions,
  clusterId: string | null,
): Promise<void> {
  const { clock, directory, log } = options;
  const files = new SpoolFiles(options);
  const { anchor } = files;
  if (anchor === null || anchor.clusterId === clusterId) return;
  const ended = new AbortController();
  const spool = new Spool({
    ...options,
    bytesMax: Infinity,
    troubles: new Troubles(log, clock),
    signal: ended.signal,
    stored: () => {},
    fatal: (error) => ended.abort(error),
  });
  const newestMs = spool.load()?.newest.timeMs ?? 0;
  const hadChanges = spool.isUploading;
  spool.start();
  while (spool.isUploading && !spool.isStuck && !ended.signal.aborted)
    await clock.pause(lookMs, ended.signal);
  const failure: unknown = ended.signal.reason;
  ended.abort();
  if (spool.isUploading) {
    const advice =
      failure instanceof Error
        ? `${failure.message}; delete that directory if you do not need them`
        : "start the archiver again when the store works";
    throw new StartError(
      `${directory.path} has writes of cluster ${anchor.clusterId} that the store lacks: ${advice}`,
    );
  }
  if (hadChanges)
    log.info(`the store now has the changes of ${directory.path} up to ${isoTime(newestMs)}`);
  if (clusterId !== null) files.clear();
}
