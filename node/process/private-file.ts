/** Files with secrets: private keys, tokens and shared secrets. Other users must not be able to read them. */

import { Buffer } from "node:buffer";
import { existsSync, readFileSync, realpathSync, statSync } from "node:fs";
import { UsageError } from "./exit.ts";
import { readSystemFile } from "./system-file.ts";

/**
 * Returns the content of a file. Throws a `UsageError` that begins with `from`, the flag or variable, if the file cannot
 * be read or if other users can read it. A file of root may be readable for its group, as keys in /etc/ssl/private are.
 * Kubernetes mounts secrets for all users, so a file of root on a read-only mount only causes a warning.
 * Windows has access lists in place of these permissions, and reports every file as readable for all.
 */
export function readPrivateFile(
  path: string,
  { from, warn }: { readonly from: string; readonly warn: (text: string) => void },
  platform: string = process.platform,
): string {
  const text = readGivenFile(path, from);
  if (platform === "win32" || inheritedText(path) !== undefined) return text;
  const { mode, uid } = statSync(path);
  if ((mode & (uid === 0 ? 0o004 : 0o044)) === 0) return text;
  const problem = `${from}: other users can read ${path}`;
  if (uid !== 0 || !isReadOnly(realpathSync(path), readSystemFile("/proc/self/mounts") ?? ""))
    throw new UsageError(`${problem}; run chmod 600 ${path}`);
  warn(`${problem}; mount it with mode 0400 if you can`);
  return text;
}

/** `kv cluster` passes the texts of its pipes to its nodes in this variable. */
export const pipesVariable = "KV_LOCAL_PIPES";

/** The texts of the pipes and terminals that were read, by path. A second read would find a pipe empty, or wait for a writer. */
const pipeTexts = new Map<string, string>();

export const pipeTextsForNodes = (): string => JSON.stringify([...pipeTexts]);

/** The text of a pipe that `kv cluster` has read for this node. The path may not exist in this process. */
function inheritedText(path: string): string | undefined {
  const texts = JSON.parse(process.env[pipesVariable] ?? "[]") as [path: string, text: string][];
  return new Map(texts).get(path);
}

/** Throws a `UsageError` that begins with `from`, the flag or variable, if the file cannot be read. */
export function readGivenFile(path: string, from: string): string {
  if (path === "") throw new UsageError(`${from} is empty; name a readable file`);
  try {
    const known = pipeTexts.get(path) ?? inheritedText(path);
    if (known !== undefined) return known;
    const text = readFileSync(path, "utf8");
    if (!statSync(path).isFile()) pipeTexts.set(path, text);
    return text;
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    throw new UsageError(
      mayBeSecret(path)
        ? `${from}: the file cannot be read (${code}), and its name is not shown because it may be a secret; give the path of a readable file, not its content`
        : `${from}: ${path} cannot be read (${code}); name a readable file`,
    );
  }
}

/** Hides the keys of `age`, with which archives are encrypted. */
export const withoutArchiveKeys = (text: string): string =>
  text.replaceAll(/(AGE-SECRET-KEY-(?:PQ-)?1)\w+/gi, "$1…");

export const hasArchiveKey = (text: string): boolean => withoutArchiveKeys(text) !== text;

export const secretBytesMin = 16;

/** Any long text can be a secret, also with slashes. So it counts as a path only if its first file or directory exists. */
export function mayBeSecret(path: string): boolean {
  const [first = ""] = /^[\\/]*[^\\/]+/.exec(path) ?? [];
  return Buffer.byteLength(path) >= secretBytesMin && !existsSync(first);
}

/** Whether the file is on a read-only mount, or is such a mount itself. Each line of `table` is a mount: device, place, type and options. */
export function isReadOnly(path: string, table: string): boolean {
  let nearest = { place: "", options: "" };
  for (const line of table.split("\n")) {
    const [, place = "", , options = ""] = line.split(" ");
    const isAbove = place !== "" && `${path}/`.startsWith(place === "/" ? place : `${place}/`);
    // A later mount hides an earlier one at the same place.
    if (isAbove && place.length >= nearest.place.length) nearest = { place, options };
  }
  return nearest.options.split(",").includes("ro");
}
