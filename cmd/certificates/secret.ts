/** `kv secret`: makes the secret that all nodes of a cluster share, and derives the token that it stands for. */

import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { exitCodes, StartError, UsageError, type Report } from "../../node/process/exit.ts";
import { report } from "../../node/process/output.ts";
import { subcommand } from "../command-line/subcommand.ts";

export const secretCommand = subcommand({
  usage: "secret",
  help: "Make a secret for the nodes of a cluster",
  group: "tools",
  flags: {
    out: { value: "FILE", help: "Store the secret in a new file that other users cannot read" },
  },
  example: "kv secret --out /etc/kv/secret",
  run: ({ flags }) => report(runSecret(flags.out)),
});

const secretBytes = 32;

/** Prints a new secret, or stores it in the file `out`. Throws a `StartError` if the file exists. */
function runSecret(out: string | undefined): Report {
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
