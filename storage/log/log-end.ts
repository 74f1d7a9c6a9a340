/** Compares the end of the log with the end that the node has noted (`synced-note.ts`). */

import { must } from "../../server/base/assert.ts";
import type { LogDamage } from "./damage.ts";
import type { Segment } from "./segment-scan.ts";

/**
 * Index, term and chain of the last entry, and first index of the last segment. All are 0 if the end is
 * unknown.
 */
export interface LogEnd {
  readonly index: number;
  readonly term: number;
  readonly chain: number;
  readonly segment: number;
}

export const unknownEnd: LogEnd = { index: 0, term: 0, chain: 0, segment: 0 };

/** The end of the log if `segment` is the last segment and has `count` entries. The segment has its table. */
export function endOf({ header, table }: Segment, count?: number): LogEnd {
  const { terms, chains } = must(table, "the segment was scanned");
  const length = count ?? terms.length;
  return {
    index: header.firstIndex + length - 1,
    term: terms[length - 1] ?? header.previousTerm,
    chain: chains[length - 1] ?? header.chain,
    segment: header.firstIndex,
  };
}

/**
 * Checks the end of a log whose segments are all valid. Returns damage if entries are missing or belong to
 * another log. `applied` is the last entry that the state has. `synced` is the noted end.
 */
export function damageAtEnd(
  segments: readonly Segment[],
  { applied, synced }: { applied: number; synced: LogEnd },
): LogDamage | null {
  const last = must(segments.at(-1), "a log has a segment");
  const { path, header, table } = last;
  const end = endOf(last);
  const missing = (detail: string): LogDamage => {
    const offset = must(table, "the segment was scanned").end;
    const place = { offset, segment: header.firstIndex, firstLost: end.index + 1 };
    return { path, detail: `it ends at entry ${end.index}, but ${detail}`, ...place };
  };
  if (end.index < applied) return missing(`entry ${applied} is already applied`);
  if (end.index < synced.index) return missing(`entries up to ${synced.index} were synced`);
  if (header.firstIndex < synced.segment) {
    return missing(`the file that began with entry ${synced.segment} is missing`);
  }
  const noted = segments.findLast((each) => each.header.firstIndex <= synced.index + 1);
  // A segment that was compacted or not scanned has only applied entries.
  if (synced.index === 0 || !noted?.table) return null;
  const { firstIndex } = noted.header;
  const then = endOf(noted, synced.index - firstIndex + 1);
  if (then.term === synced.term && then.chain === synced.chain) return null;
  const detail = `entry ${synced.index} is not the one that this node wrote`;
  return { path: noted.path, detail, offset: 0, segment: firstIndex, firstLost: firstIndex };
}
