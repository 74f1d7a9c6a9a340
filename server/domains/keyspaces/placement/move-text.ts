/** A planned move as one line. */

import { renderLine } from "../../../store/format/terminal-text.ts";
import type { PlannedMove } from "../../../store/keyspaces.ts";
import { nodesPhrase } from "./phrases.ts";

export function moveLine(move: PlannedMove): string {
  const { from, to, leader } = move;
  const ends = [
    ...(from.length === 0 ? [] : [`from ${nodesPhrase(from)}`]),
    ...(to.length === 0 ? [] : [`to ${nodesPhrase(to)}`]),
  ];
  const parts = [ends.join(" "), leader === null ? "" : `node ${leader} leads`];
  return renderLine(`${shardLabel(move)}: ${parts.filter((part) => part !== "").join("; ")}`);
}

export const shardLabel = ({ keyspace, shard, shardCount }: PlannedMove): string =>
  shardCount === undefined ? keyspace : `${keyspace}, shard ${shard}`;
