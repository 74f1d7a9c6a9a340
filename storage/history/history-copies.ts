/**
 * Offers the generations of a history to other replicas, and puts theirs in front of it. All replicas apply the same
 * entries, so their generations fit together at any revision, although each replica begins its own at other revisions.
 */

import { index, type Index } from "../../server/raft/entry.ts";
import type {
  GenerationOffer,
  HistoryCopies,
  IncomingGeneration,
  OutgoingGeneration,
} from "../../server/state/history/copy-port.ts";
import { DiskError } from "../disk/disk.ts";
import { GenerationCopy } from "./generation-copy.ts";
import type { HistoryPlace } from "./record-file.ts";
import type { ReadHistory } from "./segment-reader.ts";
import type { HistorySegment, StatePoint } from "./segment.ts";

export interface CopiedHistory extends ReadHistory {
  readonly isBehind: boolean;
  /** The history may grow by this many bytes. */
  readonly spareBytes: number;
  /** Gives the sealed segments of a copy their names, and lowers the floor. Returns false if it has failed. */
  prepend(copied: readonly HistorySegment[], floor: Index): boolean;
}

export interface HistoryCopyOptions {
  readonly history: CopiedHistory;
  readonly place: HistoryPlace;
  /** The state with which the process has started. */
  readonly start: StatePoint;
  /** Whether changes of that time have expired. */
  readonly isOld: (wallMs: number) => boolean;
  readonly wallMs: () => number;
  readonly warn: (text: string) => void;
}

/** The name of an empty file. Unlike a floor file, it stays when the segments are deleted. */
const compactedName = (revision: number): string => `${revision}.compacted`;

export class HistoryCopyFiles implements HistoryCopies {
  readonly #options: HistoryCopyOptions;
  #lossCount = 0;
  #compactedThrough: number;
  /** The oldest state with which the node can start after a crash. A copy that ends there needs its waypoint. */
  #start: StatePoint;
  #incoming: GenerationCopy | null = null;

  constructor(options: HistoryCopyOptions) {
    const { disk, directory } = options.place;
    const files = disk.exists(directory) ? disk.list(directory) : [];
    const noted = files.flatMap((file) => /^(\d{1,16})\.compacted$/.exec(file)?.[1] ?? []);
    this.#options = options;
    this.#compactedThrough = Math.max(0, ...noted.map(Number));
    this.#start = options.start;
  }

  get lossCount(): number {
    return this.#lossCount;
  }

  get compactedThrough(): number {
    return this.#compactedThrough;
  }

  get wantedThrough(): Index | null {
    const { floor, segments, spareBytes } = this.#options.history;
    const isCompacted = floor <= this.#compactedThrough || floor > (segments[0]?.after ?? floor);
    return isCompacted || spareBytes <= 0 ? null : floor;
  }

  /** Call it when a snapshot has replaced the state, with the new state, and when damaged files were deleted. */
  lost(start = this.#start): void {
    this.#start = start;
    this.#lossCount++;
    this.dropIncoming();
  }

  /** Call it when an operator discards the changes up to `revision`. */
  compacted(revision: Index): void {
    const { place, warn } = this.#options;
    const { disk, directory } = place;
    const before = this.#compactedThrough;
    if (revision <= before) return;
    this.#compactedThrough = revision;
    this.dropIncoming();
    try {
      disk.makeDirectory(directory);
      disk.open(`${directory}/${compactedName(revision)}`, "create").close();
      disk.syncDirectory(directory);
      disk.removeLarge(`${directory}/${compactedName(before)}`);
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      warn(`after a restart, this node may copy the discarded history again: ${error.message}`);
    }
  }

  dropIncoming(): void {
    this.#incoming?.drop();
    this.#incoming = null;
  }

  offer(through: Index): OutgoingGeneration | "later" | null {
    const { history, wallMs } = this.#options;
    if (history.floor >= through) return null;
    if (history.appliedIndex < through || history.isBehind) return "later";
    const earlier = history.segments.filter(({ after }) => after < through);
    const generation = earlier.at(-1)?.generation ?? history.floor;
    const offered = earlier.filter((segment) => segment.generation === generation);
    const floor = index(Math.max(history.floor, generation));
    if (offered.length === 0) {
      // No key has changed since the floor.
      const segments = [{ after: floor, bytes: 0, wallMs: wallMs() }];
      return { offer: { floor, segments }, read: () => null };
    }
    const segments = offered.map(({ after, file, end }) => {
      return { after, bytes: file.bytes, wallMs: end?.wallMs ?? wallMs() };
    });
    return {
      offer: { floor, segments },
      read: ({ segment, offset }, bytesMax) => {
        const left = (segments[segment]?.bytes ?? 0) - offset;
        return left > 0 ? this.#read(offered[segment], offset, Math.min(left, bytesMax)) : null;
      },
    };
  }

  #read(segment: HistorySegment | undefined, offset: number, bytesMax: number): Uint8Array | null {
    const { history } = this.#options;
    if (segment === undefined || !history.segments.includes(segment)) return null;
    try {
      const bytes = segment.file.readBytes(offset, bytesMax);
      return bytes.byteLength > 0 ? bytes : null;
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      history.readFailed(error);
      return null;
    }
  }

  accept(offer: GenerationOffer): IncomingGeneration | null {
    const { history, isOld, place, warn } = this.#options;
    const through = this.wantedThrough;
    if (through === null || !leadsTo(offer, through)) return null;
    const bytes = offer.segments.reduce((sum, segment) => sum + segment.bytes, 0);
    if (bytes > history.spareBytes || isOld(offer.segments.at(-1)?.wallMs ?? 0)) return null;
    const floor = index(Math.max(offer.floor, this.#compactedThrough));
    const end =
      this.#start.revision === through ? this.#start : { revision: through, entryChain: 0 };
    const complete = (segments: readonly HistorySegment[]): boolean =>
      this.wantedThrough === through && history.prepend(segments, floor);
    this.dropIncoming();
    return (this.#incoming = new GenerationCopy({ place, offer, end, complete, warn }));
  }
}

function leadsTo({ floor, segments }: GenerationOffer, through: Index): boolean {
  const isInOrder = segments.every(({ after }, at) => after < (segments[at + 1]?.after ?? through));
  return isInOrder && floor >= (segments[0]?.after ?? Infinity) && floor < through;
}
