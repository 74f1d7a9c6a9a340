/** `--token-file`, `KV_TOKEN_FILE` and `KV_TOKEN`: the access token of commands that talk to a running cluster. */

import { isWholeToken } from "../../server/api/access/token-text.ts";
import { UsageError } from "../process/exit.ts";
import { printStderr } from "../process/output.ts";
import { hasArchiveKey, readPrivateFile } from "../process/private-file.ts";
import { ReloadedFiles, type Reload } from "../process/reloaded-files.ts";

/** There is no flag for the token itself, because it would be in the list of processes and in the shell's history. */
export const tokenFlags = {
  "token-file": {
    value: "FILE",
    help: "File with the access token (or KV_TOKEN_FILE, or the token itself in KV_TOKEN)",
  },
} as const;

/** Null if there is no token. Throws a `UsageError` if its file cannot be used. */
export function readClientToken(
  flag: string | undefined,
  warn = (text: string): void => printStderr(`kv: ${text}`),
): string | null {
  const [path, from] =
    flag === undefined ? [process.env["KV_TOKEN_FILE"], "KV_TOKEN_FILE"] : [flag, "--token-file"];
  const isFile = path !== undefined && path !== "";
  if (path !== undefined && isWholeToken(path))
    throw new UsageError(`${from} is a token; name a file that contains it, or use KV_TOKEN`);
  const text = isFile ? readPrivateFile(path, { from, warn }) : process.env["KV_TOKEN"];
  const token = text?.trim() ?? "";
  if (token === "" && !isFile) return null;
  const source = isFile ? `${from}: ${path}` : "KV_TOKEN";
  if (hasArchiveKey(token))
    throw new UsageError(
      `${source} has the key of an archive, and no token; use it with --key-file`,
    );
  if (!/^[!-~]+$/.test(token)) throw new UsageError(`${source} does not contain a token`);
  // This is no error, because a cluster without tokens accepts such a text.
  if (!isWholeToken(token) && isWholeToken(token.replace(/^\w+=|["']/g, "")))
    warn(`${source} has quotes or NAME= around its token; keep only the token`);
  return token;
}

/** Each call of the result reads the file again. */
export function reloadedToken(
  flag: string | undefined,
  first: string | null,
  warn: (text: string) => void,
): Reload<string | null> {
  const file = new ReloadedFiles(first, {
    subject: "the token",
    read: () => readClientToken(flag, () => {}),
    check(next, current) {
      // A proxy in front of the nodes may have tokens of another form.
      if (next !== null && isWholeToken(current ?? "") && !isWholeToken(next))
        throw new UsageError("its file has no whole token");
    },
    warn,
  });
  return (isComplete) => file.reload(isComplete);
}
