/** Continues a CRC-32 with bytes that may be empty. */

import { crc32 } from "node:zlib";

/** On Node.js 20 and 22, `crc32` returns 0 for an empty array without memory, whatever the checksum before was. */
export const crc32After = (bytes: Uint8Array, before: number): number =>
  bytes.byteLength === 0 ? before : crc32(bytes, before);
