/** `--key-file` and `KV_KEY_FILE`: the key of an encrypted archive. */

import { UsageError } from "../../../node/process/exit.ts";
import { printStderr } from "../../../node/process/output.ts";
import { hasArchiveKey, readPrivateFile } from "../../../node/process/private-file.ts";
import type { ArchiveKey } from "./archive-key.ts";

export const keyFlags = {
  "key-file": {
    value: "FILE",
    help: "Key of an encrypted archive, from kv secret --archive-key or age-keygen (or KV_KEY_FILE)",
  },
} as const;

const remedy = "name a file from kv secret --archive-key or age-keygen";
const keyFileCharactersMax = 1 << 16;

/** Null without the flag and the variable. An empty name is an error, because it would leave a new archive plain. */
export async function readArchiveKey(flag: string | undefined): Promise<ArchiveKey | null> {
  const [path, from] =
    flag === undefined ? [process.env["KV_KEY_FILE"], "KV_KEY_FILE"] : [flag, "--key-file"];
  if (path === undefined) return null;
  if (hasArchiveKey(path)) throw new UsageError(`${from} is a key; name a file that contains it`);
  const text = readPrivateFile(path, { from, warn: (line) => printStderr(`kv: ${line}`) });
  const source = `${from}: ${path}`;
  const { ageKeyOf } = await import("./age-key.ts");
  const key = await ageKeyOf(identityIn(text, source));
  if (key === null) throw new UsageError(`${source} has a damaged key; use an exact copy of it`);
  return key;
}

/** Returns the one line that is no comment. Throws a `UsageError` that begins with `source`, and never quotes the text. */
export function identityIn(text: string, source: string): string {
  if (text.length > keyFileCharactersMax) throw new UsageError(`${source} is too large; ${remedy}`);
  // PowerShell saves the output of a command as UTF-16.
  const lines = text
    .replaceAll("\0", "")
    .replaceAll("\uFFFD", "")
    .split(/[\r\n]/)
    .map((line) => line.trim())
    .filter((line) => line !== "" && !line.startsWith("#"));
  const [first = ""] = lines;
  if (first.startsWith("age1"))
    throw new UsageError(
      `${source} has only a public key, but kv also reads the archive; ${remedy}`,
    );
  if (/^(?:age-encryption\.org|-----BEGIN AGE)/.test(first))
    throw new UsageError(`${source} is encrypted itself; open it with age --decrypt first`);
  if (!/^AGE-SECRET-KEY-[\w-]+$/.test(first)) {
    const advice = hasArchiveKey(first)
      ? "keep only the key on its line, in upper case and without quotes"
      : remedy;
    throw new UsageError(`${source} has no key; ${advice}`);
  }
  if (lines.length > 1)
    throw new UsageError(`${source} has more than one key or line; an archive has one key`);
  return first;
}
