/** Before `kv recover`: compares the node with the other copies that it can reach, in the same data directory and on running members. */

import { dirname } from "node:path";
import { groupIn, type DiskPlace } from "../../node/directory/group-directory.ts";
import { useAccessToken } from "../../node/outbound/access-token.ts";
import type { Member } from "../../server/raft/configuration.ts";
import type { Catalog } from "../../server/state/catalog/catalog.ts";
import {
  compareLastEntries,
  lastEntryText,
  type LastEntry,
} from "../../server/state/catalog/last-entry.ts";
import { restoreCommandOf, subjectOfShard } from "../../server/state/catalog/shard-words.ts";
import type { Status } from "../../server/store/store.ts";
import { readIdentity, type Identity } from "../../storage/directory/identity.ts";
import { readLastEntry } from "../../storage/directory/last-entry.ts";
import { groupDirectory } from "../../storage/directory/replica-directories.ts";
import { DiskError } from "../../storage/disk/disk.ts";
import { RemoteStore } from "../remote/remote-store.ts";

export type MemberProgress = Pick<Status, "clusterId" | "commitIndex" | "leaderId" | "nodeId">;

/** Resolves to null if no node answers at the address of the member, and to "closed" if the node asks for a token. */
export type AskMember = (member: Member) => Promise<MemberProgress | "closed" | null>;

const answerMs = 2_000;

/** The files do not say whether the members use HTTPS. So it tries both, and ends the use of a token, which plain HTTP would expose. */
export const askMemberOverHttp: AskMember = async ({ http }) => {
  useAccessToken(null);
  for (const scheme of ["http", "https"]) {
    const node = new RemoteStore([`${scheme}://${http}`], { timeoutMs: answerMs });
    const answer = await node.status();
    node.close();
    if (answer.ok) return answer.status;
    if (answer.code === "unauthorized") return "closed";
  }
  return null;
};

export interface RecoveredNode {
  readonly place: DiskPlace;
  readonly identity: Identity;
  readonly last: LastEntry;
  readonly others: readonly Member[];
}

/** One line for each other member. */
export function compareWithOthers(own: RecoveredNode, ask: AskMember): Promise<string[]> {
  return Promise.all(
    own.others.map(async (member) => {
      const status = await ask(member);
      if (status === "closed")
        return `A node still runs at ${member.http}, the address of node ${member.id}, and may have newer data. Ask it with kv status.`;
      const isMember = status?.clusterId === own.identity.clusterId && status.nodeId === member.id;
      if (isMember) return ofRunning(own, status);
      return (
        ofDirectory(own, member) ?? `Node ${member.id} was not reached, and may have newer data.`
      );
    }),
  );
}

function ofRunning({ identity, last }: RecoveredNode, status: MemberProgress): string {
  const { nodeId, commitIndex, leaderId } = status;
  if (leaderId !== null) {
    return (
      `STILL SERVING: node ${nodeId} runs, and has a leader and the entries up to ${commitIndex}. ` +
      `The cluster needs no recovery: start node ${identity.nodeId} instead.`
    );
  }
  if (commitIndex <= last.index)
    return `Node ${nodeId} still runs, and its log may be newer. Stop it, and compare the logs.`;
  return (
    `NEWER COPY: node ${nodeId} runs, and has committed entries up to ${commitIndex}, which node ${identity.nodeId} lacks ` +
    `after ${last.index}. Stop node ${nodeId}, and recover it instead.`
  );
}

/** Null if the data directory has no readable log of the member. */
function ofDirectory({ place, identity, last }: RecoveredNode, { id }: Member): string | null {
  const path = `${dirname(place.path)}/node-${id}`;
  const other = lastEntryIn({ ...place, path }, identity);
  if (other === null) return null;
  const ends = `the log in ${path} ends with ${lastEntryText(other)}`;
  return compareLastEntries(other, last) > 0
    ? `NEWER COPY: ${ends}. The new cluster would lack its later writes. Recover node ${id} instead.`
    : `Node ${id} has no newer data: ${ends}.`;
}

/** One line for each shard of which another directory in the data directory has a newer replica than the recovered node. */
export function newerReplicas(place: DiskPlace, identity: Identity, catalog: Catalog): string[] {
  const shards = catalog.shards.filter(({ isDeleted }) => !isDeleted);
  return shards.flatMap((shard) => {
    const own = lastEntryIn(place, identity, shard.group);
    const [newest] = shard.replicas
      .flatMap(({ node }) => {
        const path = `${dirname(place.path)}/node-${node}`;
        const last = lastEntryIn({ ...place, path }, identity, shard.group);
        return last === null ? [] : [{ node, path, last }];
      })
      .sort((a, b) => compareLastEntries(b.last, a.last));
    if (own === null || newest === undefined || compareLastEntries(newest.last, own) <= 0)
      return [];
    const { node, path, last } = newest;
    return (
      `NEWER COPY of ${subjectOfShard(catalog, shard)}: the log in ${groupDirectory(path, shard.group)} ends with ` +
      `${lastEntryText(last)}. Add node ${node} with that directory, and run ${restoreCommandOf(catalog, shard, node)} instead.`
    );
  });
}

function lastEntryIn(place: DiskPlace, { clusterId }: Identity, group = 0): LastEntry | null {
  try {
    const found = readIdentity(
      place.disk,
      group === 0 ? place.path : groupDirectory(place.path, group),
    );
    if (found.kind !== "found" || found.identity.clusterId !== clusterId) return null;
    return readLastEntry(groupIn(place, found.identity, group));
  } catch (error) {
    if (error instanceof DiskError) return null;
    throw error;
  }
}
