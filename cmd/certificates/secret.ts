/** `kv secret`: makes the secret that all nodes of a cluster share, and derives the token that it stands for. */

import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { exitCodes, StartError, UsageError, type Report } from "../../node/process/exit.ts";

export const secretFlags = {
  out: {
    usage: "--out <FILE>",
    help: "Store the secret in a new file that other users cannot read",
  },
} as const;

const secretBytes = 32;

/** Prints a new secret, or stores it in the file `out`. Throws a `StartError` if the file exists. */
export function runSecret(out: string | undefined): Report {
  const secret = randomBytes(secretBytes).toString("base64url");
  if (out === undefined) return { lines: [secret], code: exitCodes.done };
  if (out === "") throw new UsageError("--out is empty; name a new file");
  try {
    writeFileSync(out, `${secret}\n`, { mode: 0o600, flag: "wx" });
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === "EEXIST") throw new StartError(`${out} exists already; name another file`);
    throw new StartError(`${out} cannot be written (${code})`);
  }
  const lines = [`start every node with --secret-file ${out}, and the same file on each machine`];
  return { lines, code: exitCodes.done };
}
