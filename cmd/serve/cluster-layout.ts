/**
 * The nodes that `kv cluster` runs: their addresses, their zones, and which of them vote.
 *
 * The list begins with the members of `--cluster`. Each further node has the id and the ports that follow those of the node
 * before it. The data directory remembers `--nodes`, `--voters` and `--zones`, so that a start without them leaves out no node.
 */

import { existsSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { objectIn } from "../../client/values/error.ts";
import { parseCluster } from "../../node/config/cluster-plan.ts";
import { addressOf, parseZone } from "../../node/config/flag-parsers.ts";
import type { Setting } from "../../node/config/flag.ts";
import type { NodeFlagValues } from "../../node/config/node-flags.ts";
import type { NodeSettings } from "../../node/config/node-settings.ts";
import { StartError, UsageError } from "../../node/process/exit.ts";
import { must } from "../../server/base/assert.ts";
import { membersMax } from "../../server/raft/configuration.ts";
import type { PlannedMember } from "../../server/replica/members/formation.ts";
import { formatAddress } from "../../server/socket/address.ts";
import { completeSync } from "../../storage/disk/file-sync.ts";
import { layoutFlags, type LayoutFlagValues } from "./layout-flags.ts";

export interface LocalNode extends PlannedMember {
  readonly isVoter: boolean;
  /** Whether the node had a directory before this start. */
  readonly hasDirectory: boolean;
  /** The flags that differ from node to node. */
  readonly flags: NodeFlagValues;
}

export interface ClusterLayout {
  readonly nodes: readonly LocalNode[];
  /** The flags that are given or remembered. Null if there is none: the members are then those of `--cluster`. */
  readonly flags: LayoutFlagValues | null;
}

const fileName = "cluster.json";
const zoneLetters = "abcdefghijklmnopqrstuvwxyz";

/** Throws a `UsageError` if a flag is wrong, or if it would leave out a node that has data. */
export function clusterLayout(given: LayoutFlagValues, settings: NodeSettings): ClusterLayout {
  const directory = settings.value("data-dir").text;
  const named = settings.value("cluster");
  const path = join(directory, fileName);
  const remembered = flagsIn(path);
  const flags = { ...remembered, ...given };
  const settingOf = (name: keyof LayoutFlagValues, of = given): Setting | null => {
    const text = of[name] ?? remembered[name];
    const isGiven = of === given && given[name] !== undefined;
    return text === undefined ? null : { text, from: isGiven ? `--${name}` : `${name} in ${path}` };
  };
  const hasDirectory = ({ id }: PlannedMember): boolean =>
    existsSync(join(directory, `node-${id}`));
  const count = nodeCountOf(settingOf("nodes")) ?? named.length;
  const all = extended(named, Math.max(count, nodeCountOf(settingOf("nodes", remembered)) ?? 0));
  const leftOut = all.slice(count).filter(hasDirectory);
  if (leftOut.length > 0) {
    const names = leftOut.map(({ id }) => `node-${id}`).join(", ");
    const advice =
      "first remove each with kv member remove, and move its directory to another place";
    throw new UsageError(`--nodes ${count} leaves out ${names} in ${directory}; ${advice}`);
  }
  const members = all.slice(0, count);
  const voters = members.slice(0, voterCountOf(settingOf("voters"), count) ?? named.length);
  const zones = zonesOf(settingOf("zones"));
  const isPlain = Object.keys(flags).length === 0;
  const nodes = members.map((member, at) => {
    const isVoter = at < voters.length;
    const cluster = specOf(isVoter ? voters : [...voters, member]);
    const zone = zones[at % zones.length];
    const own = { ...(!isPlain && { cluster }), ...(zone && { zone }) };
    return { ...member, isVoter, hasDirectory: hasDirectory(member), flags: own };
  });
  return { nodes, flags: isPlain ? null : flags };
}

/** Throws the error of the file system. */
export function rememberLayout(directory: string, flags: LayoutFlagValues): void {
  const path = join(directory, fileName);
  writeFileSync(`${path}.new`, `${JSON.stringify(flags)}\n`, { flush: true });
  completeSync(`${path}.new`);
  renameSync(`${path}.new`, path);
}

function flagsIn(path: string): LayoutFlagValues {
  if (!existsSync(path)) return {};
  const advice = "delete it, and give --nodes, --voters and --zones again";
  let flags: Readonly<Record<string, unknown>>;
  try {
    flags = objectIn(readFileSync(path, "utf8"));
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    throw new StartError(`${path} cannot be read (${code}); ${advice}`);
  }
  const known = Object.keys(layoutFlags).filter((name) => name in flags);
  if (known.length === 0) throw new StartError(`${path} has no flags of kv cluster; ${advice}`);
  return Object.fromEntries(known.map((name) => [name, String(flags[name])]));
}

function nodeCountOf(setting: Setting | null): number | null {
  if (setting === null) return null;
  const { text, from } = setting;
  if (/^[1-9]\d*$/.test(text) && Number(text) <= membersMax) return Number(text);
  throw new UsageError(`${from}: "${text}" is not a whole number from 1 to ${membersMax}`);
}

function voterCountOf(setting: Setting | null, nodeCount: number): number | null {
  if (setting === null) return null;
  const { text, from } = setting;
  if (text !== "3" && text !== "5") throw new UsageError(`${from}: "${text}" is not 3 or 5`);
  if (Number(text) <= nodeCount) return Number(text);
  throw new UsageError(`${from}: ${text} voters need as many nodes; add --nodes ${text}`);
}

function zonesOf(setting: Setting | null): readonly string[] {
  if (setting === null) return [];
  const { text, from } = setting;
  if (/^\d+$/.test(text)) {
    const count = Number(text);
    if (count >= 1 && count <= zoneLetters.length) return zoneLetters.slice(0, count).split("");
    throw new UsageError(
      `${from}: use a number from 1 to ${zoneLetters.length}, or names such as a,b,c`,
    );
  }
  const zones = text.split(",").map((zone) => parseZone({ text: zone.trim(), from }));
  const twice = zones.find((zone, at) => zones.indexOf(zone) !== at);
  if (twice !== undefined) throw new UsageError(`${from}: zone ${twice} is given twice`);
  return zones;
}

type Listed = Omit<PlannedMember, "id"> & { readonly id: number };

const specOf = (members: readonly Listed[]): string =>
  members.map(({ id, raft, http }) => `${id}=${raft}/${http}`).join(",");

/** Adds members until there are at least `count`. Throws a `UsageError` if two have one address. */
function extended(named: readonly PlannedMember[], count: number): PlannedMember[] {
  const last = must(named.at(-1), "a cluster has members");
  const after = (address: string, by: number): string => {
    const { host, port } = addressOf(address, "--cluster");
    return formatAddress({ host, port: port + by });
  };
  const members: Listed[] = [...named];
  for (let by = 1; members.length < count; by++) {
    members.push({ id: last.id + by, raft: after(last.raft, by), http: after(last.http, by) });
  }
  return parseCluster({ text: specOf(members), from: "--nodes with --cluster" });
}
