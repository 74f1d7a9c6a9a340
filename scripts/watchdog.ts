/**
 * `npm run build:watchdog`: bundles the watchdog thread into a text. A text needs no file at run time, and a user's bundler cannot
 * change it. The result is in git, so the source runs without a build. With `--check`, it only fails if the result is stale.
 * Run it with Bun.
 */

import { readFileSync } from "node:fs";
import { writeModule } from "./built-module.ts";

const [source, target] = ["node/watchdog/thread-main.ts", "node/watchdog/thread-program.ts"];

const { outputs } = await Bun.build({
  entrypoints: [source],
  target: "node",
  format: "cjs",
  minify: { whitespace: true },
});
const [built] = outputs;
if (built === undefined) throw new Error("the watchdog has no program");
// In a script, the names at the top level would be globals. The function keeps them local.
const program = `(()=>{"use strict";${(await built.text()).trim()}})();`;
const module = `/** Made from \`thread-main.ts\` by \`npm run build:watchdog\`. Do not edit. */

export const threadProgram: string = \`${program.replaceAll(/\\|`|\$\{/g, "\\$&")}\`;
`;

if (!process.argv.includes("--check")) writeModule(target, module);
else if (readFileSync(target, "utf8") !== module) {
  console.error(`${target} is stale; run \`npm run build:watchdog\``);
  process.exitCode = 1;
}
