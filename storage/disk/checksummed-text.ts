/** The form of small files: one line of text, and a line with its CRC-32. */

import { crc32 } from "node:zlib";

export const withChecksum = (text: string): string => `${text}\n${crc32(text)}\n`;

/** Returns the first line. Null if the content is missing or empty, or does not match its checksum. */
export function verifiedText(content: string | undefined): string | null {
  const [text = "", checksum] = content?.split("\n") ?? [];
  return text !== "" && checksum === String(crc32(text)) ? text : null;
}
