/**
 * The backup of a cluster with keyspaces is a *tar file*, so that ordinary tools unpack it.
 *
 *     kv-backup.json     the contents: each keyspace with its settings, and the size of each part
 *     default.sqlite     group 0, with the tokens. It is missing if only other keyspaces were selected
 *     mail.0.sqlite      shard 0 of the keyspace `mail`, and so on
 *
 * Each *part* is a backup of one group (`backup-file.ts`), with its own checksums. The contents fix all other bytes, which
 * are called *frames* here. So a reader computes them and compares, and finds a missing end before it reads a part.
 *
 * A tar file is no SQLite database. So versions without keyspaces reject it, and never restore only a part.
 */

import { crc32 } from "node:zlib";
import {
  defaultKeyspace,
  keyspaceNameForm,
  shardsMax,
  type Keyspace,
} from "../../server/state/catalog/catalog.ts";
import { readFully, type DiskFile } from "../disk/disk.ts";
import { StateDamaged } from "../tables/state-damaged.ts";

/** It continues the formats of `backup-file.ts`. */
const format = 5;
const contentsName = "kv-backup.json";
const contentsBytesMax = 4 << 20;
const blockBytes = 512;

/** The first 16 bytes of a tar file, in hexadecimal digits. */
export const tarStart = Buffer.from(contentsName.padEnd(16, "\0")).toString("hex");

export interface TarKeyspace extends Omit<Keyspace, "isDeleted"> {
  /** The size of the part of each shard. */
  readonly shardBytes: readonly number[];
}

export interface TarContents {
  readonly clusterId: string;
  readonly createdMs: number;
  /** The size of the part of group 0. Null if the tar file lacks it. */
  readonly defaultBytes: number | null;
  readonly keyspaces: readonly TarKeyspace[];
  /** The keyspaces whose parts may be no consistent cut. Missing if there are none, and in tar files of 0.3, which did not check. */
  readonly inconsistent?: readonly string[];
}

export interface BackupPart {
  readonly keyspace: string;
  readonly shard: number;
  readonly offset: number;
  readonly bytes: number;
}

export interface TarLayout {
  readonly contents: TarContents;
  /** Group 0 is the first, if the tar file has it. */
  readonly parts: readonly BackupPart[];
  /** The bytes before each part, and those after the last part. */
  readonly frames: readonly Uint8Array[];
  /** The size of the whole tar file. */
  readonly bytes: number;
}

export const nameOfPart = ({ keyspace, shard }: Pick<BackupPart, "keyspace" | "shard">): string =>
  keyspace === defaultKeyspace ? `${keyspace}.sqlite` : `${keyspace}.${shard}.sqlite`;

/** The warning for a keyspace in `inconsistent`. */
export const inconsistencyOf = (keyspace: string): string =>
  `the backup of keyspace ${keyspace} may be no consistent cut: if its objects sent messages or jobs between shards at that time, ` +
  "a restore may lose them or count them twice, and needs --accept-loss; a consistent backup needs that all nodes run this version and respond, " +
  "and that the endpoint is no standby";

export function tarLayout(contents: TarContents): TarLayout {
  const fields = { format, ...contents };
  const text = JSON.stringify({ ...fields, checksum: crc32(JSON.stringify(fields)) });
  return layoutWith(contents, Buffer.from(`${text}\n`));
}

function layoutWith(contents: TarContents, text: Uint8Array): TarLayout {
  const { createdMs, defaultBytes, keyspaces } = contents;
  const first =
    defaultBytes === null ? [] : [{ name: defaultKeyspace, shardBytes: [defaultBytes] }];
  const parts: BackupPart[] = [];
  const frames: Uint8Array[] = [];
  let pending = [tarHeader(contentsName, text.length, createdMs), text, paddingAfter(text.length)];
  let offset = 0;
  const addFrame = (last: Uint8Array): void => {
    const frame = Buffer.concat([...pending, last]);
    frames.push(frame);
    offset += frame.length;
  };
  for (const { name: keyspace, shardBytes } of [...first, ...keyspaces]) {
    for (const [shard, bytes] of shardBytes.entries()) {
      addFrame(tarHeader(nameOfPart({ keyspace, shard }), bytes, createdMs));
      parts.push({ keyspace, shard, offset, bytes });
      offset += bytes;
      pending = [paddingAfter(bytes)];
    }
  }
  addFrame(new Uint8Array(2 * blockBytes));
  return { contents, parts, frames, bytes: offset };
}

const paddingAfter = (bytes: number): Uint8Array =>
  new Uint8Array((blockBytes - (bytes % blockBytes)) % blockBytes);

/** The places of the fields in a header of the format ustar (POSIX, `pax`). */
const field = { mode: 100, user: 108, group: 116, size: 124, time: 136, sum: 148, kind: 156 };
/** The size and the time have this many octal digits. */
const digitsMax = 11;

function tarHeader(name: string, bytes: number, timeMs: number): Uint8Array {
  const header = Buffer.alloc(blockBytes);
  const octal = (at: number, value: number, digits: number): void =>
    void header.write(value.toString(8).padStart(digits, "0"), at);
  header.write(name);
  octal(field.mode, 0o600, 7);
  octal(field.user, 0, 7);
  octal(field.group, 0, 7);
  if (bytes < 8 ** digitsMax) octal(field.size, bytes, digitsMax);
  else {
    // From 8 GiB on, the size is binary, as GNU tar writes it.
    header[field.size] = 0x80;
    header.writeBigUInt64BE(BigInt(bytes), field.size + 4);
  }
  octal(field.time, Math.min(Math.floor(timeMs / 1000), 8 ** digitsMax - 1), digitsMax);
  header.write("0", field.kind);
  header.write("ustar\u000000", 257);
  header.fill(" ", field.sum, field.kind);
  const sum = header.reduce((total, byte) => total + byte, 0);
  header.write(`${sum.toString(8).padStart(6, "0")}\0`, field.sum);
  return header;
}

/** Verifies everything except the parts. Throws `StateDamaged`. */
export function readTar(file: Pick<DiskFile, "path" | "read" | "size">): TarLayout {
  const damage = (detail: string): StateDamaged => new StateDamaged(file.path, detail);
  const bytesAt = (offset: number, length: number): Buffer => {
    const bytes = Buffer.alloc(length);
    if (readFully(file, offset, bytes) < length) throw damage("its end is missing");
    return bytes;
  };
  const size = bytesAt(0, blockBytes).toString("latin1", field.size, field.size + digitsMax);
  const textBytes = /^[0-7]+$/.test(size) ? Number.parseInt(size, 8) : Infinity;
  if (textBytes > contentsBytesMax) throw damage(`the header of ${contentsName} is damaged`);
  const text = bytesAt(blockBytes, textBytes);
  const contents = contentsIn(text.toString());
  if (typeof contents === "string") throw damage(contents);
  const layout = layoutWith(contents, text);
  if (file.size() < layout.bytes) throw damage("its end is missing");
  if (file.size() > layout.bytes) throw damage("it has more bytes than its contents say");
  for (const [at, frame] of layout.frames.entries()) {
    const offset = (layout.parts[at]?.offset ?? layout.bytes) - frame.length;
    if (!bytesAt(offset, frame.length).equals(frame))
      throw damage(`a header near byte ${offset} is damaged`);
  }
  return layout;
}

type Unchecked<T> = { readonly [Name in keyof T]?: unknown };

/** Returns the reason if the text is invalid. */
function contentsIn(text: string): TarContents | string {
  const damaged = `${contentsName} does not match its checksum`;
  let fields: Unchecked<TarContents & { format: number }>;
  try {
    const { checksum, ...rest } = JSON.parse(text) as Record<string, unknown>;
    if (checksum !== crc32(JSON.stringify(rest))) return damaged;
    fields = rest;
  } catch {
    return damaged;
  }
  const { format: found, ...contents } = fields;
  if (found !== format) return `its format ${JSON.stringify(found)} is unknown to this version`;
  return areContents(contents) ? contents : `${contentsName} is invalid`;
}

const isNatural = (value: unknown): value is number =>
  Number.isSafeInteger(value) && (value as number) >= 0;

function areContents(found: Unchecked<TarContents>): found is TarContents {
  const { clusterId, createdMs, defaultBytes, keyspaces, inconsistent = [] } = found;
  if (!Array.isArray(keyspaces) || !keyspaces.every(isTarKeyspace)) return false;
  const areUnique = (name: "id" | "name"): boolean =>
    new Set(keyspaces.map((each) => each[name])).size === keyspaces.length;
  return (
    typeof clusterId === "string" &&
    /^[0-9a-f]{32}$/.test(clusterId) &&
    isNatural(createdMs) &&
    (defaultBytes === null ? keyspaces.length > 0 : isNatural(defaultBytes)) &&
    Array.isArray(inconsistent) &&
    inconsistent.every((name) => keyspaces.some((each) => each.name === name)) &&
    areUnique("id") &&
    areUnique("name")
  );
}

function isTarKeyspace(found: Unchecked<TarKeyspace> | null): found is TarKeyspace {
  const { id, name, replicas, maxBytes, zones, shardDepth, createdMs, shardBytes } = found ?? {};
  return (
    [id, replicas].every((count) => isNatural(count) && count > 0 && count < 2 ** 31) &&
    typeof name === "string" &&
    keyspaceNameForm.test(name) &&
    name !== defaultKeyspace &&
    (maxBytes === null || isNatural(maxBytes)) &&
    (zones === null || (Array.isArray(zones) && zones.every((zone) => typeof zone === "string"))) &&
    isNatural(createdMs) &&
    Array.isArray(shardBytes) &&
    shardBytes.length > 0 &&
    shardBytes.length <= shardsMax &&
    (shardBytes.length === 1
      ? shardDepth === undefined
      : isNatural(shardDepth) && shardDepth > 0) &&
    shardBytes.every(isNatural)
  );
}
