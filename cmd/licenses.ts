/** `kv licenses`: prints the licenses of kv, of the bundled packages, and of the runtime in an executable. */

import { StartError } from "../node/process/exit.ts";
import { write } from "../node/process/output.ts";
import { subcommand } from "./command-line/subcommand.ts";

declare global {
  /** The build of an executable defines it. The package and the source contain no runtime. */
  var kvEmbeddedRuntime: "bun" | "deno" | undefined;
}

export const licensesCommand = subcommand({
  usage: "licenses",
  help: "Print the licenses of kv and of the software that it contains",
  group: "tools",
  flags: {},
  example: "kv licenses > LICENSES.txt",
  async run() {
    const { licenseTexts } = await import("./license-texts.js").catch(() => {
      throw new StartError("the license texts are not built; run `npm run ready` in kv's source");
    });
    const runtime = globalThis.kvEmbeddedRuntime;
    const ofRuntime = runtime === undefined ? "" : licenseTexts[runtime];
    const ofSqlite = globalThis.kvOwnSqlite === undefined ? "" : licenseTexts.sqlite;
    await write(process.stdout, licenseTexts.program + ofSqlite + ofRuntime);
  },
});
