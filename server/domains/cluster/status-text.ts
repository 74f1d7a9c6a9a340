/** Renders the status of a node as text. */

import { unknownDiskBytes } from "../../base/disk-size.ts";
import { renderLine } from "../../store/format/terminal-text.ts";
import { renderDuration } from "../../store/format/time-text.ts";
import type { MemberStatus, Status } from "../../store/store.ts";

export function renderStatus(status: Status): string {
  const leader = status.leaderId === null ? "unknown" : `node ${status.leaderId}`;
  const cluster = status.clusterId === null ? "not formed yet" : renderLine(status.clusterId);
  const commit = status.gitCommit ? ` (commit ${renderLine(status.gitCommit)})` : "";
  return [
    `node      ${status.nodeId}, ${status.role} in term ${status.term}`,
    `leader    ${leader}`,
    `cluster   ${cluster}`,
    `log       entries ${status.firstLogIndex} to ${status.lastLogIndex}`,
    `synced    data up to entry ${status.snapshotIndex}`,
    `applied   ${status.appliedIndex} of ${status.commitIndex} committed`,
    `state     ${renderLine(status.stateHash)}`,
    ...(status.mending === null ? [] : renderRepairs(status.mending)),
    ...renderDiffering(status.differing ?? []),
    renderDisk(status.disk),
    `version   ${renderLine(status.version)}${commit}, up ${renderDuration(status.uptimeSeconds)}`,
    ...renderFeatures(status),
    ...status.members.map((member) => renderMember(member, status)),
  ].join("\n");
}

function renderDisk({ freeBytes, state }: Status["disk"]): string {
  const free =
    freeBytes === unknownDiskBytes
      ? "disk      free space unknown"
      : `disk      ${Math.floor(freeBytes / 2 ** 20)} MiB free`;
  return state === "ok"
    ? free
    : `${free}: not enough; kv health says whether the cluster rejects writes`;
}

function renderDiffering(nodes: readonly number[]): string[] {
  if (nodes.length === 0) return [];
  return [`differing ${nodes.join(", ")}: data differs from that of the majority`];
}

function renderRepairs({ log, state }: NonNullable<Status["mending"]>): string[] {
  const lines = [];
  if (log !== null) lines.push(`repair    log: ${renderLine(log)}`);
  if (state !== null) lines.push(`repair    state: ${renderLine(state)}`);
  return lines;
}

function renderFeatures({ features = [], featuresOf, members }: Status): string[] {
  const lines = features.length === 0 ? [] : [`features  ${renderLine(features.join(", "))}`];
  if (featuresOf !== undefined)
    lines.push(
      `hold      features of ${renderLine(featuresOf)}, until this node restarts without --features-of`,
    );
  const waiting = new Set(members.flatMap(({ holdsBack = [] }) => holdsBack));
  for (const name of waiting) {
    const ids = members.filter(({ holdsBack }) => holdsBack?.includes(name)).map(({ id }) => id);
    const nodes = `${ids.length === 1 ? "node" : "nodes"} ${ids.join(", ")}`;
    lines.push(`upgrade   ${renderLine(name)} waits for ${nodes}`);
  }
  return lines;
}

function renderMember(member: MemberStatus, status: Status): string {
  const words = memberWords(member);
  if (member.id === status.nodeId) words.push("this node");
  else if (member.reachable !== undefined) {
    words.push(member.reachable ? "connected" : "not connected");
  }
  if (member.match !== undefined) words.push(`has entries to ${member.match}`);
  if (member.featuresOf !== undefined) words.push(`held to ${renderLine(member.featuresOf)}`);
  return words.join(", ");
}

/** The beginning of the line about a member. */
export const memberWords = ({ id, role, raft, http }: MemberStatus): string[] => [
  `member    ${id}, ${role}`,
  `raft ${renderLine(raft)}`,
  `http ${renderLine(http)}`,
];
