/** Keyspaces and plans as the commands print them. */

import { byteSizeText } from "../../store/format/byte-size.ts";
import { counted } from "../../store/format/counted.ts";
import { reply, type ReplyForms } from "../../store/format/reply-forms.ts";
import { renderLine } from "../../store/format/terminal-text.ts";
import type {
  KeyspaceDetails,
  KeyspaceInfo,
  PlannedMove,
  ReplicaInfo,
  ShardInfo,
} from "../../store/keyspaces.ts";
import { nodesPhrase } from "./phrases.ts";

export function keyspaceLine(keyspace: KeyspaceInfo): string {
  const { name, state, replicas, maxBytes, zones, nodes } = keyspace;
  if (state === "deleted") return renderLine(`${name}: deleted`);
  if (state === "deleting") return renderLine(`${name}: deleting, waits for ${nodesPhrase(nodes)}`);
  const place = nodes.length === 0 ? "" : ` on ${nodesPhrase(nodes)}`;
  const { shardCount, shardDepth } = keyspace;
  const each =
    shardCount === undefined ? "" : `${shardCount} shards of depth ${shardDepth}, each with `;
  const parts = [
    ...[state, each + counted(replicas, "replica", "replicas") + place],
    ...(maxBytes === null ? [] : [`at most ${byteSizeText(maxBytes)}`]),
    ...(zones === null ? [] : [`zones ${zones.join(",")}`]),
  ];
  return renderLine(`${name}: ${parts.join(", ")}`);
}

const advice: Readonly<Partial<Record<KeyspaceInfo["state"], string>>> = {
  forming:
    "it has no leader yet, and serves as soon as it has one; kv health says what it waits for",
  deleting: "its name is free when more of these nodes have run again",
  missing: "this cluster lacks its data; use kv keyspace restore, or kv keyspace delete",
};

export const keyspaceReply = (keyspace: KeyspaceInfo): ReplyForms =>
  reply(keyspaceLine(keyspace), keyspace, { remark: advice[keyspace.state] ?? null });

export function keyspacesReply(keyspaces: readonly KeyspaceInfo[]): ReplyForms {
  if (keyspaces.length === 0) return reply(null, [], { remark: "no keyspaces besides default" });
  const table = () => ({
    header: ["name", "state", "replicas", "nodes", "quota", "zones"],
    rows: keyspaces.map(({ name, state, replicas, nodes, maxBytes, zones }) =>
      [name, state, `${replicas}`, nodes.join(), sizeOf(maxBytes), zones?.join() ?? ""].map(
        renderLine,
      ),
    ),
  });
  return reply(keyspaces.map(keyspaceLine).join("\n"), keyspaces, { table });
}

const sizeOf = (bytes: number | null): string => (bytes === null ? "" : byteSizeText(bytes));

function replicaLine({ node, zone, role, isWanted, lag, bytes }: ReplicaInfo): string {
  const parts = [
    ...[role, ...(isWanted ? [] : ["leaving"]), ...(zone === null ? [] : [`zone ${zone}`])],
    ...(bytes === null ? [] : [byteSizeText(bytes)]),
    ...(lag === null || role === "leader" ? [] : [`lag ${lag}`]),
  ];
  return renderLine(`  node ${node}: ${parts.join(", ")}`);
}

function shardLines({ shard, group, leader, hasMajority, replicas }: ShardInfo): string[] {
  const led = leader === null ? "no leader" : `leader ${leader}`;
  const head = `shard ${shard} (group-${group}): ${hasMajority ? led : "no majority"}`;
  return replicas.length === 0 ? [] : [head, ...replicas.map(replicaLine)];
}

export function detailsReply(details: KeyspaceDetails): ReplyForms {
  const table = () => ({
    header: ["shard", "node", "zone", "role", "lag", "size", "quota"],
    rows: details.shards.flatMap(({ shard, replicas }) =>
      replicas.map(({ node, zone, role, lag, bytes }) => [
        ...[`${shard}`, `${node}`, renderLine(zone ?? ""), role, `${lag ?? ""}`],
        ...[sizeOf(bytes), sizeOf(details.maxBytes)],
      ]),
    ),
  });
  const lines = [keyspaceLine(details), ...details.shards.flatMap(shardLines)];
  return { ...keyspaceReply(details), text: () => lines.join("\n"), table };
}

export function moveLine({ keyspace, from, to, leader }: PlannedMove): string {
  const ends = [
    ...(from.length === 0 ? [] : [`from ${nodesPhrase(from)}`]),
    ...(to.length === 0 ? [] : [`to ${nodesPhrase(to)}`]),
  ];
  const parts = [ends.join(" "), leader === null ? "" : `node ${leader} leads`];
  return renderLine(`${keyspace}: ${parts.filter((part) => part !== "").join("; ")}`);
}
