/** Everything that an archiver uses outside its process. `run.ts` has the real parts, and `test/cmd/archive/sim` simulated ones. */

import { StartError } from "../../../node/process/exit.ts";
import type { Log } from "../../../node/process/log.ts";
import type { NamedShard } from "../../../node/standby/http-source.ts";
import type { OpenedStream } from "../../../server/domains/standby/source.ts";
import type { Clock } from "../../../server/ports.ts";
import type { ArchiveReport, SourceState } from "../../../server/store/archive.ts";
import type { Disk } from "../../../storage/disk/disk.ts";
import type { Archive } from "../read/archive.ts";
import type { ArchiveBase, FeedState } from "../read/format.ts";

export interface ArchiverPorts {
  readonly archive: Archive;
  /** Its timers keep the process alive. */
  readonly clock: Pick<Clock, "after" | "monotonicMs" | "wallMs">;
  /** The source of group 0. */
  readonly cluster: GroupSource;
  readonly directory: SpoolDirectory;
  readonly log: Log;
  /** Tells the cluster how far the archive is. Rejects with a `StartError`. */
  readonly report: (figures: Omit<ArchiveReport, "clusterId" | "location">) => Promise<void>;
}

/** The directory of one cluster and location. Only one process uses it at a time. */
export interface SpoolDirectory {
  readonly disk: Disk;
  readonly path: string;
  /** Creates the directory again if another program has deleted it. Throws a `StartError`. */
  make(): void;
}

export interface GroupState {
  readonly revision: number;
  readonly isLeader: boolean;
  readonly state: SourceState;
}

/** The nodes of one group. All methods reject with a `StartError`. */
export interface GroupSource {
  readonly group: number;
  ofShard(shard: NamedShard): GroupSource;
  /** A state that has every write that was acknowledged before the call. */
  state(): Promise<GroupState>;
  /** The wall clock of each node that tells it. Never rejects. */
  wallTimesMs(): Promise<number[]>;
  /** The result is `compacted` only if no node offers the entries. Never rejects. */
  entriesAfter(position: Pick<FeedState, "through" | "term">): Promise<OpenedStream>;
  /** Writes a backup to the file. It has every write that was acknowledged before the call. */
  backUp(path: string): Promise<Pick<ArchiveBase, "bytes" | "revision" | "sha256">>;
  /** Rejects with `reason`, or with `KeyspaceGone` if that is the cause. */
  fail(reason: unknown): Promise<never>;
}

/** The endpoints belong to another cluster than the archive. */
export class OtherCluster extends StartError {
  override name = "OtherCluster";
}

export const otherClusterAdvice =
  "a restored, recovered or promoted cluster is a new one, so give it another location";
