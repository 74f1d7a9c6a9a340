/** The changes that a store can make to an object of an encrypted archive, without its key. */

import { decodeSegment, formats, framed, unframed } from "../../../cmd/archive/read/format.ts";
import type { ArchiveKey } from "../../../cmd/archive/key/archive-key.ts";
import type { Parts } from "../../../cmd/archive/store/object-store.ts";
import { must } from "../../../server/base/assert.ts";

export async function bytesOf(parts: Parts): Promise<Uint8Array> {
  return Buffer.concat(await Array.fromAsync(parts));
}

interface Victim {
  readonly bytes: Uint8Array;
  /** Another object of the same kind. */
  readonly other: Uint8Array;
  /** A position in `bytes`. */
  readonly at: number;
  /** Only for making the plain form, which a store could write itself. */
  readonly key: ArchiveKey;
}

const flipped = (bytes: Uint8Array, at: number): Uint8Array =>
  bytes.map((byte, each) => (each === at % bytes.length ? byte ^ 1 : byte));

/** Changes the encrypted part, and gives a segment the checksum that fits. */
function withChecksum(bytes: Uint8Array, change: (body: Uint8Array) => Uint8Array): Uint8Array {
  const frame = unframed(bytes);
  return frame === null ? change(bytes) : framed(frame.format, change(frame.body));
}

export const forgeries = {
  flipped: async ({ bytes, at }) => flipped(Uint8Array.from(bytes), at),
  "flipped, with its checksum": async ({ bytes, at }) =>
    withChecksum(bytes, (body) => flipped(Uint8Array.from(body), at)),
  cut: async ({ bytes, at }) => withChecksum(bytes, (body) => body.subarray(0, at % body.length)),
  longer: async ({ bytes }) => withChecksum(bytes, (body) => Buffer.concat([body, Buffer.of(0)])),
  swapped: async ({ other }) => other,
  async plain({ bytes, key }) {
    const frame = unframed(bytes);
    const body = await bytesOf(must(await key.decrypt([frame?.body ?? bytes]), "the key fits"));
    if (frame === null) return body;
    const segment = framed(formats.plain, body);
    must(typeof decodeSegment(segment) === "object" || null, "the forgery is a valid segment");
    return segment;
  },
} satisfies Record<string, (victim: Victim) => Promise<Uint8Array>>;

export const forgeryNames = Object.keys(forgeries) as (keyof typeof forgeries)[];
