/**
 * The file `identity`: it says to which node and to which cluster a directory belongs. It is written at the
 * first start, and again when the cluster forms.
 */

import { configuration, decodeMembers, type Member } from "../../server/raft/configuration.ts";
import { nodeId, type NodeId } from "../../server/raft/entry.ts";
import { verifiedText, withChecksum } from "../disk/checksummed-text.ts";
import { readSmallFile, replaceFile, type Disk } from "../disk/disk.ts";
import type { Owner } from "../disk/owner.ts";

export interface Identity {
  readonly nodeId: NodeId;
  /** 32 hex digits, random for each new directory. */
  readonly incarnation: string;
  /** 32 hex digits. Null until the cluster has formed. */
  readonly clusterId: string | null;
  /** The members at the formation of the cluster. Empty before. */
  readonly members: readonly Member[];
  /** The cluster asks for tokens even before it has one: this node has formed it on a network, or has seen it closed there. */
  readonly asksForTokens?: true;
  /** Owner of the files before `kv recover`. Set only while that command or a promotion is under way. */
  readonly formerOwner?: Owner;
  /** Set if the node is a standby: `clusterId` and `members` are those of its source. */
  readonly standby?: StandbySettings;
  /** Set if the node was a standby, and was promoted: the cluster that it followed. */
  readonly promotedFrom?: string;
  /** The last entry of that cluster that this node had. */
  readonly promotedAt?: number;
  /** Set only while a promotion is under way: the groups whose replicas become part of the new cluster. */
  readonly promotedGroups?: readonly number[];
  /** Set only while a promotion is under way: each group with dated keys gets a hold. */
  readonly holdsDates?: boolean;
}

/** The settings of a standby that last beyond a restart. */
export interface StandbySettings {
  /** URLs of the source. */
  readonly addresses: readonly string[];
  /** Whether the source has said that its members have certificates. */
  readonly https: boolean;
  /** Set while the standby must not connect. */
  readonly rest: "suspended" | "off" | null;
  /** Maximum bytes in a second. Null: no limit. */
  readonly rateBytes: number | null;
  /** The names of the keyspaces to follow besides `default`. Null: all. */
  readonly keyspaces: readonly string[] | null;
  /** Whether the last comparison has found the clock of this node ahead of the source. Default: false. */
  readonly isAhead?: boolean;
  /** By group: the last entry up to which all shards of its keyspace are known to fit together. Default: none. */
  readonly settled?: Readonly<Record<number, number>>;
}

export type ReadIdentity =
  | { readonly kind: "none" }
  | { readonly kind: "found"; readonly identity: Identity }
  | { readonly kind: "damaged"; readonly path: string; readonly detail: string };

const fileName = "identity";
const format = 1;
/** The format if `standby` is set. Versions without standbys would start such a node as a member. */
const standbyFormat = 2;
const bytesMax = 1 << 20;

export function readIdentity(disk: Disk, directory: string): ReadIdentity {
  const path = `${directory}/${fileName}`;
  const bytes = readSmallFile(disk, path, bytesMax);
  if (bytes === null) return { kind: "none" };
  const identity = decodeIdentity(bytes);
  if (identity) return { kind: "found", identity };
  return { kind: "damaged", path, detail: "it does not match its checksum" };
}

/** Replaces the whole file. Durable when this returns. */
export function writeIdentity(disk: Disk, directory: string, identity: Identity): void {
  const path = `${directory}/${fileName}`;
  replaceFile(disk, { path, temporary: `${path}.new` }, encodeIdentity(identity));
  disk.syncDirectory(directory);
}

/** One line of JSON, and its checksum on the second line. */
function encodeIdentity(identity: Identity): Uint8Array {
  const members = identity.members.length === 0 ? null : identity.members;
  const text = JSON.stringify({
    format: identity.standby === undefined ? format : standbyFormat,
    nodeId: identity.nodeId,
    incarnation: identity.incarnation,
    clusterId: identity.clusterId,
    members,
    formerOwner: identity.formerOwner,
    standby: identity.standby,
    promotedFrom: identity.promotedFrom,
    promotedAt: identity.promotedAt,
    promotedGroups: identity.promotedGroups,
    holdsDates: identity.holdsDates,
    asksForTokens: identity.asksForTokens,
  });
  return new TextEncoder().encode(withChecksum(text));
}

function decodeIdentity(bytes: Uint8Array): Identity | null {
  const text = verifiedText(new TextDecoder().decode(bytes));
  if (text === null) return null;
  try {
    return identityOf(JSON.parse(text));
  } catch {
    // The checksum is correct, but the text is not an identity.
    return null;
  }
}

const hexId = /^[0-9a-f]{32}$/;

/** Returns null or throws if `value` is not a valid identity. */
function identityOf(value: unknown): Identity | null {
  const found = value as Readonly<Record<string, unknown>>;
  const {
    nodeId: id,
    incarnation,
    clusterId,
    members,
    formerOwner,
    promotedFrom,
    promotedAt,
    promotedGroups,
  } = found;
  const isStandby = found["format"] === standbyFormat;
  if (!isStandby && found["format"] !== format) return null;
  if (typeof id !== "number" || !Number.isInteger(id) || id < 1 || id >= 2 ** 32) return null;
  if (typeof incarnation !== "string" || !hexId.test(incarnation)) return null;
  if (clusterId !== null && (typeof clusterId !== "string" || !hexId.test(clusterId))) return null;
  if (formerOwner !== undefined && typeof formerOwner !== "number") return null;
  const checked = members === null ? [] : configuration(decodeMembers(members)).members;
  return {
    nodeId: nodeId(id),
    incarnation,
    clusterId,
    members: checked,
    ...(found["asksForTokens"] === true && { asksForTokens: true }),
    ...(formerOwner !== undefined && { formerOwner }),
    ...(isStandby && { standby: standbyIn(found["standby"]) }),
    ...(typeof promotedFrom === "string" && { promotedFrom }),
    ...(typeof promotedAt === "number" && { promotedAt }),
    ...(Array.isArray(promotedGroups) && { promotedGroups }),
    ...(found["holdsDates"] === true && { holdsDates: true }),
  };
}

/** Throws if `value` is not an object. Its checksum was right, so the fields are as this program wrote them. */
function standbyIn(value: unknown): StandbySettings {
  // Earlier versions did not store `https` and `keyspaces`.
  type Stored = Omit<StandbySettings, "https" | "keyspaces"> & Partial<StandbySettings>;
  const {
    addresses,
    https = false,
    rest,
    rateBytes,
    keyspaces = null,
    isAhead,
    settled,
  } = value as Stored;
  return {
    addresses,
    https,
    rest,
    rateBytes,
    keyspaces,
    ...(isAhead === true && { isAhead }),
    ...(settled && { settled }),
  };
}
