/**
 * Writes the texts of `kv licenses` as a module, which every form of the program loads in one way. The texts of the
 * runtimes are copies in `scripts/licenses`, because the packages of the runtimes lack most of them.
 *
 * If you update a runtime, list its components: read `LICENSE.md` and `Cargo.lock` in Bun's source, or run
 * `cargo tree --locked --edges normal,no-proc-macro` in the crate `deno`. Copy the license files of each new or changed
 * component from its package, and add only its name and copyright lines if the text is already there.
 */

import { existsSync, readFileSync } from "node:fs";
import { writeModule } from "./built-module.ts";
import { bundledLicenses, sectionBreak } from "./bundled.ts";

const sqlitePackages = ["node_modules/better-sqlite3", "node_modules/node-addon-api"];

const texts = {
  program: `kv: MIT\n\n${readFileSync("LICENSE", "utf8")}${sectionBreak}${bundledLicenses()}`,
  // The install from a git URL lacks this package, and builds no executable.
  sqlite: sectionBreak + bundledLicenses(sqlitePackages.filter((home) => existsSync(home))),
  bun: sectionBreak + readFileSync("scripts/licenses/bun.txt", "utf8"),
  deno: sectionBreak + readFileSync("scripts/licenses/deno.txt", "utf8"),
};
writeModule(
  "cmd/license-texts.js",
  `/** Made by scripts/licenses.ts. */\nexport const licenseTexts = ${JSON.stringify(texts)};\n`,
);
