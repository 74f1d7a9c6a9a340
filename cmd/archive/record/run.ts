/** `kv archive run` and `kv archive forget`. */

import { after } from "../../../client/values/time.ts";
import { accessToken } from "../../../node/outbound/access-token.ts";
import { clientCertificates } from "../../../node/outbound/certificates.ts";
import { exitCodes, StartError, type Report } from "../../../node/process/exit.ts";
import { createLog } from "../../../node/process/log.ts";
import { printStderr } from "../../../node/process/output.ts";
import { systemClock } from "../../../node/process/system.ts";
import { endsWithTerminal, signalled } from "../../process/signals.ts";
import { ArchiveClock } from "./archive-clock.ts";
import { archiveUntilStopped, type ArchiverOptions } from "./archiver.ts";
import { HttpGroupSource } from "./http-group-source.ts";
import { LagReport } from "./lag-report.ts";
import { uploadLeftSpool } from "./left-spool.ts";
import type { ArchiverPorts } from "./ports.ts";
import { withSpoolDirectory } from "./spool-directory.ts";

export interface RunSettings extends Pick<
  ArchiverOptions,
  "archive" | "baseEveryMs" | "keepMs" | "makesNewBases" | "spoolBytes"
> {
  readonly endpoints: readonly string[];
  /** Whether a node may delete history to have room for a base. Default: false. */
  readonly displacesHistory?: boolean;
  readonly spoolParent: string | undefined;
}

const machineClock: ArchiverPorts["clock"] = {
  ...systemClock,
  after: (ms, run) => ({ cancel: after(ms, run) }),
};

export async function runArchiver(settings: RunSettings): Promise<Report> {
  const { archive, endpoints, spoolParent: parent } = settings;
  const { location } = archive.store;
  const log = createLog({ level: "info", format: "text", wallMs: Date.now, write: printStderr });
  const clock = new ArchiveClock(machineClock);
  const server = process.env["AWS_ENDPOINT_URL_S3"] ?? process.env["AWS_ENDPOINT_URL"] ?? "";
  const reload = (): void => {
    log.info("SIGHUP: reading the token and the certificates again, if they are in files");
    accessToken(true);
    clientCertificates(true);
  };
  await withSpoolDirectory({ location, parent, server }, async (directory) => {
    const parts = { ...settings, clock, directory, log };
    const { clusterId } = await HttpGroupSource.ofCluster(endpoints, null)
      .state()
      .catch(async (error: unknown) => {
        await uploadLeftSpool(parts, null);
        throw error;
      });
    const lagReport = new LagReport(endpoints, { clusterId, location });
    const stop = new AbortController();
    void signalled(endsWithTerminal() ? null : reload).then(() => stop.abort());
    await archiveUntilStopped({
      ...parts,
      cluster: HttpGroupSource.ofCluster(endpoints, clusterId, settings),
      clusterId,
      report: (figures) => lagReport.send(figures),
      signal: stop.signal,
    });
  });
  return { lines: [], code: exitCodes.done };
}

export async function forgetArchive(
  location: string,
  endpoints: readonly string[],
): Promise<Report> {
  const { clusterId } = await HttpGroupSource.ofCluster(endpoints, null).state();
  if (!(await new LagReport(endpoints, { clusterId, location }).remove()))
    throw new StartError(
      "the cluster knows no such archive; use the location that kv health shows",
    );
  return {
    lines: [`the cluster no longer reports the lag of ${location}; its objects stay`],
    code: exitCodes.done,
  };
}
