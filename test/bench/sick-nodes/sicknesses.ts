/** The rows of the table. A sickness lasts until the process of its cell ends. */

import { appendFileSync, statfsSync } from "node:fs";
import { join } from "node:path";
import { must } from "../../../server/base/assert.ts";
import type { Running } from "../cluster.ts";
import type { SlowDisk, Speed } from "../disks/slow-disk.ts";
import type { SlowSyncs } from "../slow-syncs.ts";
import type { PeerPackets } from "./peer-packets.ts";

/** The storage of one node. It has what the sickness `needs`. */
export interface NodeStorage {
  readonly directory: string;
  readonly syncs?: SlowSyncs;
  readonly device?: SlowDisk;
}

type Patient = Running & NodeStorage & { readonly packets: PeerPackets };

export interface BenchSickness {
  readonly needs?: "syncs" | "device" | "small disk" | "packets";
  /** Matches a finding that names the cause. */
  readonly cause: RegExp;
  readonly begin: (patient: Patient) => unknown;
}

const hourMs = 3_600_000;
const ofDisk = /disk|sync/;
const ofNetwork = /network/;

export const slowWrites = (ms: number): Speed => ({
  readUs: 1_000,
  writeUs: 1_000 * ms,
  mbPerSecond: 0,
});
/** The row that etcd has too. It does not use the C library, so only a device can slow its syncs. */
export const comparedRow = { name: "disk writes take 150 ms", speed: slowWrites(150) };

/** Calls `set(true)` now and in every period, and `set(false)` each time after `sickMs`. */
function recur(sickMs: number, periodMs: number, set: (isSick: boolean) => void): void {
  set(true);
  setTimeout(() => {
    set(false);
    setTimeout(() => recur(sickMs, periodMs, set), periodMs - sickMs);
  }, sickMs);
}

const ofSyncs = (begin: (syncs: SlowSyncs) => void): BenchSickness => ({
  needs: "syncs",
  cause: ofDisk,
  begin: ({ syncs }) => begin(must(syncs, "the node has the library")),
});

const ofDevice = (speed: Speed): BenchSickness => ({
  needs: "device",
  cause: ofDisk,
  begin: ({ device }) => must(device, "the node has a device").setSpeed(speed),
});

const ofPackets = (begin: BenchSickness["begin"]): BenchSickness => ({
  needs: "packets",
  cause: ofNetwork,
  begin,
});

function keepFull(directory: string): void {
  const { bavail, bsize } = statfsSync(directory);
  try {
    appendFileSync(join(directory, "ballast"), new Uint8Array(bavail * bsize));
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ENOSPC") throw error;
  }
  setTimeout(keepFull, 100, directory);
}

export const benchSicknesses: Readonly<Record<string, BenchSickness>> = {
  none: { cause: /./, begin: () => {} },
  "syncs take 200 ms": ofSyncs((syncs) => syncs.take(200)),
  "syncs take 700 ms": ofSyncs((syncs) => syncs.take(700)),
  "syncs hang": ofSyncs((syncs) => syncs.take(hourMs)),
  "syncs stall 4 s of every 6": ofSyncs((syncs) =>
    recur(4_000, 6_000, (isSick) => syncs.take(isSick ? hourMs : 0)),
  ),
  [comparedRow.name]: ofDevice(comparedRow.speed),
  "disk reads and writes hang": ofDevice({ ...slowWrites(hourMs), readUs: 1_000 * hourMs }),
  "disk full": {
    needs: "small disk",
    cause: /full|space/,
    begin: ({ directory }) => keepFull(directory),
  },
  "20 % of peer packets lost": ofPackets(({ packets, id }) => packets.lose(id, 20)),
  "receives nothing from peers": ofPackets(({ packets, id }) => packets.deafen(id)),
  "receives nothing, 3 s of every 6": ofPackets(({ packets, id }) =>
    recur(3_000, 6_000, (isSick) => (isSick ? packets.deafen(id) : packets.heal())),
  ),
  "runs 20 ms of every 400": {
    cause: /processor|CPU|loop/,
    begin: (node) => recur(380, 400, (isSick) => node.process.kill(isSick ? "SIGSTOP" : "SIGCONT")),
  },
  frozen: { cause: /frozen/, begin: (node) => node.process.kill("SIGSTOP") },
};
