/** Turns a plain segment into an encrypted one, and reads both forms. `../key/archive-key.ts` has the rules. */

import { Buffer } from "node:buffer";
import { hasAgeHeader, Undecryptable, type ArchiveKey } from "../key/archive-key.ts";
import type { Parts } from "../store/object-store.ts";
import { bodyOf, formats, framed, unframed, unpackSegment, type ArchiveSegment } from "./format.ts";

async function joined(parts: Parts): Promise<Uint8Array> {
  const all: Uint8Array[] = [];
  for await (const part of parts) all.push(part);
  return Buffer.concat(all);
}

/** `plain` is a result of `encodeSegment`. */
export async function encryptSegment(plain: Uint8Array, key: ArchiveKey): Promise<Uint8Array> {
  const body = bodyOf(plain);
  const { parts } = await key.encrypt({ bytes: body.length, parts: [body] });
  return framed(formats.encrypted, await joined(parts));
}

/** `plain` and `encrypted`: the segment is whole, but does not fit the key. Never rejects. */
export async function openSegment(
  bytes: Uint8Array,
  key: ArchiveKey | null,
): Promise<ArchiveSegment | "damaged" | "newer" | "plain" | "encrypted"> {
  const frame = unframed(bytes);
  if (frame === null) return "damaged";
  const { format, body } = frame;
  if (format === formats.plain) return key === null ? unpackSegment(body) : "plain";
  if (format !== formats.encrypted) return "newer";
  if (!hasAgeHeader(body)) return "damaged";
  const parts = await key?.decrypt([body]);
  if (parts === null || parts === undefined) return "encrypted";
  try {
    return unpackSegment(await joined(parts));
  } catch (error) {
    if (error instanceof Undecryptable) return "damaged";
    throw error;
  }
}
