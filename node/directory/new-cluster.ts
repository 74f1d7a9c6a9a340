/** Makes the files of one node the start of a new cluster: for `kv recover`, and for the promotion of a standby. */

import { clusterIdOf, type PlannedMember } from "../../server/replica/members/formation.ts";
import { configuration, type Member } from "../../server/raft/configuration.ts";
import { recoverGroup } from "../../storage/directory/group-making.ts";
import { writeIdentity, type Identity } from "../../storage/directory/identity.ts";
import { systemClock } from "../process/system.ts";
import { groupIn, type DiskPlace } from "./group-directory.ts";
import { drawIncarnation } from "./node-directory.ts";

/** `path` is the directory of the node. No process may use its files. */
export interface SurvivorOptions extends DiskPlace {
  readonly identity: Identity;
  /** The only member of the new cluster. */
  readonly own: PlannedMember;
  /** The features in force. The data may depend on them. */
  readonly features: readonly string[];
  /** For the promotion of a standby: its last entry. */
  readonly promotedAt?: number;
}

/** Returns the new identity of the directory. If this is interrupted, `kv recover` completes it. */
export function becomeCluster(options: SurvivorOptions): Identity {
  const { disk, path, identity, own, features } = options;
  // An interrupted recovery continues. Some files may name the new owner already.
  const { formerOwner = groupIn(options, identity).owner, nodeId, clusterId: former } = identity;
  const isNew = identity.formerOwner === undefined;
  const incarnation = isNew ? drawIncarnation() : identity.incarnation;
  const promotedFrom = identity.standby === undefined ? identity.promotedFrom : former;
  const { promotedAt = identity.promotedAt } = options;
  const { id, raft, http } = own;
  const member: Member = { id, raft, http, role: "voter", incarnation };
  const clusterId = clusterIdOf([member]);
  const made: Identity = {
    ...{ nodeId, incarnation, clusterId, members: [member] },
    ...(typeof promotedFrom === "string" && { promotedFrom }),
    ...(promotedAt !== undefined && { promotedAt }),
    ...(identity.asksForTokens === true && { asksForTokens: true }),
  };
  // The identity is written first. Until the end of the recovery, it prevents that the node starts.
  writeIdentity(disk, path, { ...made, formerOwner });
  const members = configuration([member], { features });
  const wallMs = systemClock.wallMs();
  recoverGroup({ ...groupIn(options, { ...made, formerOwner }), members, wallMs });
  writeIdentity(disk, path, made);
  return made;
}
