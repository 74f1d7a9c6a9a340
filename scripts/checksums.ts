/** Writes the checksums of a release, in the form that `sha256sum -c` reads. */

import { createHash } from "node:crypto";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

export const checksums = "SHA256SUMS";

export function writeChecksums(directory: string): void {
  const names = readdirSync(directory).filter((name) => name !== checksums);
  const lines = names.sort().map((name) => {
    const hash = createHash("sha256").update(readFileSync(join(directory, name)));
    return `${hash.digest("hex")}  ${name}\n`;
  });
  writeFileSync(join(directory, checksums), lines.join(""));
}
