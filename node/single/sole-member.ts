/** A single node opens only a directory whose cluster has no other member. */

import { existsSync, readdirSync } from "node:fs";
import { dirname } from "node:path";
import { MemberNote } from "../../storage/directory/member-note.ts";
import type { NodeConfig } from "../config/node-config.ts";
import type { NodeDirectory } from "../directory/node-directory.ts";
import { StartError } from "../process/exit.ts";

const rejection = (finding: string): StartError =>
  new StartError(`${finding}; start that node without \`single\`, or use another --data-dir`);

/** A new cluster beside the directory of another node would look like a loss of the data, and take the place of a member. */
export function requireNoNeighbor({ directory }: NodeConfig): void {
  const dataDir = dirname(directory);
  if (existsSync(directory) || !existsSync(dataDir)) return;
  const other = readdirSync(dataDir).find((name) => /^node-\d+$/.test(name));
  if (other !== undefined) throw rejection(`${dataDir} has the data of another node in ${other}`);
}

/** Call it before the log and the state are opened. */
export function requireOwnCluster(config: NodeConfig, opened: NodeDirectory): void {
  const { group, identity, place } = opened;
  if (identity.standby !== undefined) throw rejection(`${config.directory} belongs to a standby`);
  const { members } = new MemberNote(place.disk, group.path).noted ?? identity;
  const error = otherMembersError(config, members);
  if (error) throw error;
}

/** Null if there is no member besides this node. */
export function otherMembersError(
  { directory, nodeId }: NodeConfig,
  members: readonly { readonly id: number }[],
): StartError | null {
  const ids = members.map(({ id }) => id);
  if (ids.every((id) => id === nodeId)) return null;
  return rejection(`${directory} belongs to a cluster with the members ${ids.join(", ")}`);
}
