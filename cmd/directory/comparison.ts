/** Compares the data of stopped nodes. The replicas of one group have equal data at each entry of the log. */

import { adviceToStartEmpty } from "../../node/directory/directory-errors.ts";
import { digestAt } from "../../storage/directory/digest-at.ts";
import type { CheckedState, GroupCheckOptions } from "../../storage/directory/group-check.ts";
import { NoRoomForCopy } from "../../storage/directory/state-copy.ts";

/** Group 0 of a node, or one of its other replicas, whose files are undamaged. */
export interface ComparedNode {
  readonly path: string;
  readonly clusterId: string;
  readonly state: CheckedState;
  readonly group: GroupCheckOptions;
}

export interface Comparison {
  readonly lines: readonly string[];
  readonly isEqual: boolean;
}

export function compareNodes(nodes: readonly ComparedNode[]): Comparison {
  const groups = Map.groupBy(nodes, ({ clusterId, group }) => `${clusterId} ${group.group}`);
  const compared = [...groups.values()].map(compareGroup);
  return {
    lines: compared.flatMap(({ lines }) => lines),
    isEqual: compared.every(({ isEqual }) => isEqual),
  };
}

/** Compares the nodes at the newest entry that one of them has applied. */
function compareGroup(nodes: readonly ComparedNode[]): Comparison {
  const newest = nodes.reduce((a, b) => (b.state.appliedIndex > a.state.appliedIndex ? b : a));
  const { appliedIndex, appliedTerm } = newest.state;
  const lines: string[] = [];
  const pathsByHash = new Map<string, string[]>();
  for (const { path, state, group } of nodes) {
    try {
      const isThere = state.appliedIndex === appliedIndex;
      const committed = { index: appliedIndex, term: appliedTerm };
      const digest = isThere ? state.digest : digestAt(group, committed);
      if (digest === null) continue;
      const { stateHash, entryChainHash, bookHash } = digest;
      const hash = `${stateHash} ${entryChainHash} ${bookHash}`;
      pathsByHash.set(hash, [...(pathsByHash.get(hash) ?? []), path]);
    } catch (error) {
      if (!(error instanceof NoRoomForCopy)) throw error;
      lines.push(
        `${path}: not compared, because ${error.directory} has no room for a copy of its data`,
      );
    }
  }
  if (pathsByHash.size < 2) return { lines, isEqual: true };
  return {
    lines: [...lines, ...differences([...pathsByHash.values()], appliedIndex)],
    isEqual: false,
  };
}

/** Names the nodes that differ from the majority. Without a majority, it cannot be known which data is right. */
function differences(sides: readonly (readonly string[])[], at: number): string[] {
  const [most = [], next = []] = [...sides].sort((a, b) => b.length - a.length);
  if (most.length === next.length) {
    const all = sides.map((paths) => paths.join(" and ")).join("; ");
    return [
      `different data at entry ${at}: ${all}; compare with a backup, and keep the right directory`,
    ];
  }
  const wrong = sides.filter((paths) => paths !== most).flat();
  return wrong.map(
    (path) =>
      `${path}: its data at entry ${at} differs from that of ${most.join(" and ")}; ` +
      adviceIfWrong(path),
  );
}

function adviceIfWrong(path: string): string {
  if (!/\/group-\d+$/.test(path)) return adviceToStartEmpty(`${path}/identity`);
  return "move it out of the data directory and start its node; the other nodes send it all data";
}
