/** `kv recover`: creates a new cluster from one remaining node after the majority is lost for good. */

import { counted } from "../../server/store/format/counted.ts";
import { join } from "node:path";
import { refuseNewerFeatures } from "../../server/replica/members/features.ts";
import type { Member } from "../../server/raft/configuration.ts";
import { nodeId } from "../../server/raft/entry.ts";
import { DirectoryLock } from "../../storage/directory/directory-lock.ts";
import { checkGroup, type Finding, type GroupCheck } from "../../storage/directory/group-check.ts";
import { readIdentity, type Identity } from "../../storage/directory/identity.ts";
import { compareWithOthers, newerReplicas, type AskMember } from "./other-copies.ts";
import { advised } from "./check.ts";
import { exitCodes, StartError, type Report } from "../../node/process/exit.ts";
import { becomeCluster } from "../../node/directory/new-cluster.ts";
import { isActive } from "../../server/state/features/known-features.ts";
import { shardsOf, type Shard } from "../../server/state/catalog/catalog.ts";
import { catalogAt } from "../../storage/directory/digest-at.ts";
import { groupDirectory, replicaGroupsIn } from "../../storage/directory/replica-directories.ts";
import { isLogFile, inUseText } from "../../node/directory/directory-errors.ts";
import { groupIn, type DiskPlace } from "../../node/directory/group-directory.ts";
import { inDirectory } from "../../node/directory/node-directory.ts";
import { systemClock } from "../../node/process/system.ts";

export interface RecoverOptions {
  readonly nodeId: number;
  readonly dataDir: string;
  readonly isForced: boolean;
  /** Whether keys past their date stay until `kv dates resume`. Default: false. */
  readonly holdsDates?: boolean;
  /** Asks the other members whether they still run. Default: none is asked. */
  readonly askMember?: AskMember;
}

export async function recover(options: RecoverOptions): Promise<Report> {
  return inDirectory(join(options.dataDir, `node-${options.nodeId}`), async (place) => {
    const { disk, driver, path } = place;
    // The lock file may be missing: kv restore has created the directory, and no node has used it yet.
    if (!disk.exists(`${path}/identity`) && !disk.exists(groupDirectory(path)))
      throw new StartError(`${path} does not contain the files of a node; see --data-dir`);
    using lock = DirectoryLock.acquire(driver, path);
    if (!lock) throw new StartError(inUseText(path));
    const identity = identityIn(place, options.nodeId);
    const found = checkGroup(groupIn(place, identity));
    if (found.configuration) refuseNewerFeatures(found.configuration);
    const own = requireRecoverable(identity, found);
    const { lastIndex = 0, lastTerm = 0 } = found.log ?? {};
    const others = membersIn(identity, found).filter(({ id }) => id !== identity.nodeId);
    const compared = await compareWithOthers(
      { place, identity, others, last: { index: lastIndex, term: lastTerm } },
      options.askMember ?? (async () => null),
    );
    const holdsDates = options.holdsDates === true || identity.holdsDates === true;
    const warning = [
      ...warningOf(identity, found),
      ...compared,
      ...dateLines(found, holdsDates),
      ...missingKeyspaces({ ...place, holdsDates }, identity, found),
    ];
    if (!options.isForced) {
      const lines = [
        ...warning,
        "Nothing was changed. Run the command again with --force to recover the node.",
      ];
      return { lines, code: exitCodes.usage };
    }
    const { clusterId } = becomeCluster({ ...place, identity, own, holdsDates });
    const done = `Done. Node ${identity.nodeId} is now cluster ${clusterId}. Start it, then add other nodes.`;
    return { lines: [...warning, done], code: exitCodes.done };
  });
}

/** Does not look for keys with a date, because that needs room for a copy of the state with the rest of the log. */
function dateLines(found: GroupCheck, holdsDates: boolean): string[] {
  if (!isActive(found.configuration, "deadlines")) return [];
  if (holdsDates) return ["If the data has keys with a date, they stay until kv dates resume."];
  const now = new Date(systemClock.wallMs()).toISOString();
  return [
    "Keys past their date are deleted when the node starts, by its clock alone. " +
      `The clock of this machine says ${now}. To keep such keys, run this command with --hold-dates before the start.`,
  ];
}

/** The new cluster has only group 0. Names the other keyspaces, and says how to fill each. */
function missingKeyspaces(
  place: DiskPlace & { readonly holdsDates: boolean },
  identity: Identity,
  found: GroupCheck,
): string[] {
  const { configuration: newest, log } = found;
  if (log === null || !isActive(newest, "keyspaces")) return [];
  const catalog = catalogAt(groupIn(place, identity), { index: log.lastIndex, term: log.lastTerm });
  const groups = replicaGroupsIn(place.disk, place.path);
  // An interrupted promotion brings the keyspaces that the standby has followed.
  const isBrought = ({ group, isDeleted }: Shard) =>
    isDeleted || identity.promotedGroups?.includes(group) === true;
  const keyspaces = catalog.keyspaces.filter(
    (each) => !each.isDeleted && !shardsOf(catalog, each).every(isBrought),
  );
  const lines = keyspaces.flatMap((keyspace) => {
    const shards = shardsOf(catalog, keyspace).filter(({ isDeleted }) => !isDeleted);
    const command = `  kv keyspace restore ${keyspace.name}${place.holdsDates ? " --hold-dates" : ""}`;
    if (shards.every(({ group }) => groups.includes(group)))
      return `${command} --from-node ${identity.nodeId}`;
    const lacking = shards.filter((shard) => !isBrought(shard));
    return lacking.map(({ group, number, replicas }) => {
      const ofShard = shards.length > 1 ? `${command} --shard ${number}` : command;
      if (groups.includes(group)) return `${ofShard} --from-node ${identity.nodeId}`;
      const paths = replicas.map(({ node }) => `node-${node}/group-${group}`).join(", ");
      return `${ofShard} --file BACKUP   (its replicas were ${paths || "not made yet"})`;
    });
  });
  if (lines.length === 0) return [];
  const names = keyspaces.map(({ name }) => name).join(", ");
  return [
    `MISSING in the new cluster until they are restored: the keyspaces ${names}. When you move ` +
      "the directory of another node away, leave group-1 and above in place. When this node runs:",
    ...lines,
    ...newerReplicas(place, identity, catalog),
  ];
}

function identityIn({ disk, path }: DiskPlace, id: number): Identity {
  const found = readIdentity(disk, path);
  if (found.kind === "damaged") throw new StartError(`${found.path} is damaged: ${found.detail}`);
  if (found.kind === "none" || found.identity.clusterId === null) {
    throw new StartError(`${path} does not belong to a cluster, so there is nothing to recover`);
  }
  if (found.identity.nodeId !== nodeId(id)) {
    throw new StartError(
      `${path} belongs to node ${found.identity.nodeId}, not to node ${id}; use the --data-dir of node ${id}`,
    );
  }
  return found.identity;
}

/** Throws if the node cannot be recovered. Returns its entry in the member list. */
function requireRecoverable(identity: Identity, found: GroupCheck): Member {
  const { findings, log, state } = found;
  // A damaged log can be used up to the damage. The part before it may be empty.
  const isCut = ({ path }: Finding): boolean => log !== null && isLogFile(path);
  const [worst] = findings.filter((finding) => !finding.isRepairedAtStart && !isCut(finding));
  if (worst || !log || !state) {
    const what = worst ? advised(worst, false) : "its files cannot be read";
    throw new StartError(
      `${what}; kv recover needs a node with undamaged files`,
      exitCodes.damaged,
    );
  }
  const own =
    ownEntry(membersIn(identity, found), identity) ?? ownEntry(identity.members, identity);
  if (own) return own;
  throw new StartError(`node ${identity.nodeId} is not a member of its own cluster`);
}

/** The newest member list. The identity file only has the members at the time when this node joined. */
const membersIn = ({ members }: Identity, { configuration: newest }: GroupCheck) =>
  newest?.members ?? members;

const ownEntry = (members: readonly Member[], { nodeId: id, incarnation }: Identity) =>
  members.find((member) => member.id === id && member.incarnation === incarnation);

function warningOf(identity: Identity, found: GroupCheck): string[] {
  const { log, state, findings } = found;
  const { clusterId, nodeId: id } = identity;
  const others = membersIn(identity, found)
    .filter((member) => member.id !== id)
    .map((member) => member.id);
  const [last, applied] = [log?.lastIndex ?? 0, state?.appliedIndex ?? 0];
  const lines = [
    `Node ${id} of cluster ${clusterId} has a log up to entry ${last} of term ${log?.lastTerm}, ` +
      `and ${counted(state?.rowCount ?? 0, "row", "rows")} as of entry ${applied}.`,
    `This command creates a new cluster that consists of node ${id} and has this data.`,
  ];
  if (!ownEntry(membersIn(identity, found), identity)) {
    lines.push(
      `The newest member list does not contain this directory. Either node ${id} was removed from the ` +
        `cluster, which continued without it, or an earlier kv recover was interrupted.`,
    );
  }
  if (others.length > 0) {
    lines.push(
      `LOST FOR GOOD: writes that nodes ${others.join(", ")} have acknowledged and that never reached ` +
        `node ${id}.`,
      `If one of nodes ${others.join(", ")} can be read, compare the last entries of the logs with kv check. ` +
        `Recover the node whose last entry has the higher term, or in one term the higher number.`,
      `Nodes ${others.join(", ")} cannot return with their data. Stop them, move their directories to another ` +
        `place, and add them to the new cluster as new members. Keep those directories until you know that nothing is missing.`,
    );
  }
  if (last > applied) {
    lines.push(
      `Entries ${applied + 1} to ${last} may never have been acknowledged. They become part of the new cluster.`,
    );
  }
  for (const { path, detail, isRepairedAtStart } of findings) {
    lines.push(`${path}: ${detail}${isRepairedAtStart ? "" : `; everything after it is lost`}.`);
  }
  return lines;
}
