/**
 * # The key of an encrypted archive
 *
 * Each object is a file of `age` (https://c2sp.org/age), so that it opens without kv. `age-key.ts` has the real key.
 *
 * A reader passes damaged segments, and a restore then gives an older state. So a wrong key must never look like damage:
 *
 * - A segment has a plain checksum around its encrypted part. If the checksum fits and the key does not, the key is wrong.
 * - A base is read only after the key has opened a head that names it. So a base that does not open is damaged.
 *   But `--keep` deletes no object that is whole and does not open.
 * - An archiver stores a segment before its first base. So the first object decides the key of a location.
 *
 * The files of a spool stay plain, and have the fingerprint of their key.
 */

import { StartError } from "../../../node/process/exit.ts";
import type { ObjectContent, Parts } from "../store/object-store.ts";

export interface ArchiveKey {
  /** Tells keys apart. Neither the private nor the public key can be derived from it. */
  readonly fingerprint: string;
  encrypt(content: ObjectContent): Promise<ObjectContent>;
  /**
   * Resolves to null if the header is not for this key. The result throws `Undecryptable` if the rest was changed or cut.
   * A `StartError` of `parts` is passed on.
   */
  decrypt(parts: Parts): Promise<Parts | null>;
}

export class Undecryptable extends Error {
  override name = "Undecryptable";
}

/** An object or a spool is whole, but does not fit the key, or the lack of a key. This is never damage. */
export class WrongKey extends StartError {
  override name = "WrongKey";
}

/** Says how `subject`, which is encrypted or not, differs from the key of this command. */
export function keyMismatch(subject: string, isEncrypted: boolean, key: ArchiveKey | null): string {
  if (key === null) return `${subject} is encrypted; name its key with --key-file`;
  if (isEncrypted) return `${subject} is encrypted with another key; name that key with --key-file`;
  return `${subject} is not encrypted; leave out --key-file and KV_KEY_FILE, or use a new location for an encrypted archive`;
}

/** The header of a file of `age` is within these first bytes. */
export const headerBytesMax = 1 << 14;

/** Whether the bytes begin with a whole header of `age`. */
export function hasAgeHeader(bytes: Uint8Array): boolean {
  const start = new TextDecoder("latin1").decode(bytes.subarray(0, headerBytesMax));
  return /^age-encryption\.org\/v1\n[^]*\n--- \S{43}\n/.test(start);
}
