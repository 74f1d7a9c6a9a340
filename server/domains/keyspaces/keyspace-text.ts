/** Keyspaces and plans as the commands print them. */

import { lastEntryText } from "../../state/catalog/last-entry.ts";
import { byteSizeText } from "../../store/format/byte-size.ts";
import { counted } from "../../store/format/counted.ts";
import { reply, type ReplyForms } from "../../store/format/reply-forms.ts";
import { freeAgainText, spaceUseText } from "../../store/format/space-use.ts";
import { renderLine } from "../../store/format/terminal-text.ts";
import type {
  KeyspaceDetails,
  KeyspaceInfo,
  ReplicaInfo,
  ShardInfo,
} from "../../store/keyspaces.ts";
import { nodesPhrase, missingAdvice } from "./placement/phrases.ts";
import { bytesOfShard, skewOf, skewText } from "./health/skew.ts";

const stateOf = ({ state, lostShards }: KeyspaceInfo) => (lostShards ? "lost" : state);

export function keyspaceLine(keyspace: KeyspaceInfo): string {
  const { name, replicas, maxBytes, zones, nodes } = keyspace;
  const state = stateOf(keyspace);
  if (state === "deleted") return renderLine(`${name}: deleted`);
  if (state === "deleting") return renderLine(`${name}: deleting, waits for ${nodesPhrase(nodes)}`);
  const place = nodes.length === 0 ? "" : ` on ${nodesPhrase(nodes)}`;
  const { shardCount, shardDepth } = keyspace;
  const each =
    shardCount === undefined ? "" : `${shardCount} shards of depth ${shardDepth}, each with `;
  const parts = [
    state,
    each + counted(replicas, "replica", "replicas") + place,
    ...(maxBytes === null ? [] : [`at most ${byteSizeText(maxBytes)}`]),
    ...(zones === null ? [] : [`zones ${zones.join(",")}`]),
  ];
  return renderLine(`${name}: ${parts.join(", ")}`);
}

const advice: Readonly<Partial<Record<ReturnType<typeof stateOf>, string>>> = {
  forming:
    "it has no leader yet, and serves as soon as it has one; kv health says what it waits for",
  deleting: "its name is free when more of these nodes have run again",
  lost: "a shard has lost most of its replicas; kv health says how to restore it",
  missing: `this cluster lacks its data; ${missingAdvice}, or use kv keyspace delete`,
};

export const keyspaceReply = (keyspace: KeyspaceInfo): ReplyForms => {
  const { warning } = keyspace;
  const lines = [advice[stateOf(keyspace)], warning && renderLine(`warning: ${warning}`)].filter(
    Boolean,
  );
  return reply(keyspaceLine(keyspace), keyspace, { remark: lines.join("\n") || null });
};

export function keyspacesReply(keyspaces: readonly KeyspaceInfo[]): ReplyForms {
  if (keyspaces.length === 0) return reply(null, [], { remark: "no keyspaces besides default" });
  const hasShards = keyspaces.some(({ shardCount }) => shardCount !== undefined);
  const table = () => ({
    header: [
      "name",
      "state",
      "replicas",
      "nodes",
      "quota",
      "zones",
      ...(hasShards ? ["shards"] : []),
    ],
    rows: keyspaces.map((keyspace) => {
      const { name, replicas, nodes, maxBytes, zones, shardCount = 1 } = keyspace;
      return [
        name,
        stateOf(keyspace),
        `${replicas}`,
        nodes.join(),
        sizeOf(maxBytes),
        zones?.join() ?? "",
      ]
        .concat(hasShards ? `${shardCount}` : [])
        .map(renderLine);
    }),
  });
  return reply(keyspaces.map(keyspaceLine).join("\n"), keyspaces, { table });
}

const sizeOf = (bytes: number | null): string => (bytes === null ? "" : byteSizeText(bytes));

function lastEntryOf({ lastIndex: index, lastTerm: term = 0 }: ReplicaInfo): string | null {
  if (index === undefined) return null;
  return index === 0 ? "no entries" : `last ${lastEntryText({ index, term })}`;
}

function replicaLine(replica: ReplicaInfo): string {
  const { node, zone, role, isWanted, isBehind, isLate, lag, bytes } = replica;
  const parts = [
    isLate ? "reports late" : role,
    ...(isWanted ? [] : ["leaving"]),
    ...(isBehind ? ["not caught up"] : []),
    ...(zone === null ? [] : [`zone ${zone}`]),
    ...(bytes === null ? [] : [byteSizeText(bytes)]),
    ...(lag === null || role === "leader" ? [] : [`lag ${lag}`]),
    ...[lastEntryOf(replica) ?? []].flat(),
  ];
  return renderLine(`  node ${node}: ${parts.join(", ")}`);
}

/** For a shard that has a majority. Its leader may be a node that only the asked node cannot reach. */
function noLeaderText(replicas: ShardInfo["replicas"]): string {
  if (replicas.some(({ isLate }) => isLate)) return "leader unknown";
  return replicas.some(({ role }) => role === "down")
    ? "leader not reachable from here"
    : "no leader";
}

function shardLines({ shard, group, leader, hasMajority, replicas }: ShardInfo): string[] {
  const led = leader === null ? noLeaderText(replicas) : `leader ${leader}`;
  const head = `shard ${shard} (group-${group}): ${hasMajority ? led : "no majority"}`;
  return replicas.length === 0 ? [] : [head, ...replicas.map(replicaLine)];
}

/** One of several shards has one line, so that they can be compared. It names only the replicas that are not in good order. */
function oneOfShards(info: ShardInfo, quota: number | null): string {
  const { shard, group, leader, hasMajority, keys, replicas } = info;
  if (replicas.length === 0) return `shard ${shard}: missing`;
  const bytes = bytesOfShard(info);
  const figures = [
    keys === undefined ? "counting keys" : counted(keys, "key", "keys"),
    sizeOf(bytes ?? 0) + (quota === null ? "" : ` of ${sizeOf(quota)}`),
  ];
  const led = leader === null ? noLeaderText(replicas) : `${figures.join(", ")}, leader ${leader}`;
  const nodes = nodesPhrase(replicas.map(({ node }) => node));
  const odd = replicas.filter(
    ({ role, isWanted, isBehind = false, isLate = false, lag, lastIndex }) =>
      !isWanted ||
      isLate ||
      isBehind ||
      lastIndex !== undefined ||
      !["leader", "follower"].includes(role) ||
      (lag ?? 0) > usualLagMax,
  );
  const head = `shard ${shard} (group-${group}): ${hasMajority ? led : "no majority"}, on ${nodes}`;
  return [head, ...odd.map(replicaLine)].join("\n");
}

/** Says what fills the quota of a shard, if that is more than its keys and values. */
function spaceLines(info: ShardInfo, quota: number | null): string[] {
  if (quota === null || info.idempotencyKeys === undefined) return [];
  return [`  ${spaceUseText(bytesOfShard(info) ?? 0, info.idempotencyKeys)}`];
}

/** A follower of a busy shard lacks up to about this many entries. */
const usualLagMax = 1_000;

/** `shardKey` is the most frequent one of the fullest shard, if it is known. */
export function detailsReply(details: KeyspaceDetails, shardKey?: string): ReplyForms {
  const { maxBytes, shardCount = 1, shardDepth, shards } = details;
  const quota = maxBytes && Math.floor(maxBytes / shardCount);
  const hasLast = shards.some(({ replicas }) => replicas.some((each) => lastEntryOf(each)));
  const hasRequests = quota !== null && shards.some((each) => each.idempotencyKeys);
  const table = () => ({
    header: [
      "shard",
      "node",
      "zone",
      "role",
      "lag",
      "size",
      "quota",
      ...(shardCount > 1 ? ["keys"] : []),
      ...(hasLast ? ["log"] : []),
      ...(hasRequests ? ["idempotency keys"] : []),
    ],
    rows: shards.flatMap(({ shard, keys, idempotencyKeys: use, replicas }) =>
      replicas.map((replica) => {
        const { node, zone, role, lag, bytes } = replica;
        return [
          `${shard}`,
          `${node}`,
          renderLine(zone ?? ""),
          role,
          `${lag ?? ""}`,
          sizeOf(bytes),
          sizeOf(quota),
          ...(shardCount > 1 ? [`${keys ?? ""}`] : []),
          ...(hasLast ? [lastEntryOf(replica) ?? ""] : []),
          ...(hasRequests ? [use ? `${sizeOf(use.bytes)}, ${freeAgainText(use)}` : ""] : []),
        ];
      }),
    ),
  });
  const lines = shards.flatMap((each) => [
    ...(shardCount > 1 ? [oneOfShards(each, quota)] : shardLines(each)),
    ...spaceLines(each, quota),
  ]);
  const [skew, usual] = [skewOf(details), keyspaceReply(details)];
  const warning = skew && renderLine(`warning: ${skewText(skew, shardDepth ?? 1, { shardKey })}`);
  const text = () => [keyspaceLine(details), ...lines].join("\n");
  return { ...usual, text, table, remark: usual.remark ?? warning };
}
