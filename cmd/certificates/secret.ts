/** `kv secret`: makes the secret that all nodes of a cluster share, or the key of an archive. */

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
    "archive-key": { help: "Make a key for an encrypted archive instead, in the format of age" },
    out: { value: "FILE", help: "Store the secret in a new file that other users cannot read" },
  },
  example: "kv secret --out /etc/kv/secret",
  async run({ flags: { out, "archive-key": isKey } }) {
    if (isKey !== true) {
      const secret = randomBytes(secretBytes).toString("base64url");
      return report(
        shown(
          secret,
          out,
          `start every node with --secret-file ${out}, and the same file on each machine`,
        ),
      );
    }
    const { newIdentity } = await import("../archive/key/age-key.ts");
    const advice = `start kv archive run with --key-file ${out}, and keep a copy elsewhere: without the key, the archive is lost`;
    return report(shown(await newIdentity(), out, advice));
  },
});

const secretBytes = 32;

/** Prints a secret, or stores it in the file `out` and prints `advice`. Throws a `StartError` if the file exists. */
function shown(secret: string, out: string | undefined, advice: string): Report {
  if (out === undefined) return { lines: [secret], code: exitCodes.done };
  if (out === "") throw new UsageError("--out is empty; name a new file");
  try {
    writeFileSync(out, `${secret}\n`, { mode: 0o600, flag: "wx" });
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === "EEXIST") throw new StartError(`${out} exists already; name another file`);
    throw new StartError(`${out} cannot be written (${code})`);
  }
  return { lines: [advice], code: exitCodes.done };
}
