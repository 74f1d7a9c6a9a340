/** The table of settings in the manual. It is the only source of the versions that these tests install. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { must } from "../../../server/base/assert.ts";
import { root } from "../executable.ts";

const page = readFileSync(join(root, "docs/start/install.md"), "utf8");
const [section = ""] = /^## Tested settings\n[^]*?\n#/m.exec(page) ?? [];

export const settings = (section.match(/^\|.*/gm) ?? []).slice(2).map((line) => {
  const [, name = "", sqlite = "", status = ""] = line
    .split("|")
    .map((cell) => cell.replaceAll(/[`*]/g, "").trim());
  return { name, sqlite, status };
});

export type Setting = (typeof settings)[number];

export const versionIn = (cell: string): string | undefined => /\d+\.\d+\.\d+/.exec(cell)?.[0];

/** The rows with the package on one version of a runtime. */
export const runtimeSettings = settings.filter(({ name }) =>
  /^(?:Node\.js|Bun|Deno) [\d.]+$/.test(name),
);

export const settingOfGate = must(
  runtimeSettings.find(({ sqlite }) => sqlite === "built in"),
  "a Node.js has its own SQLite",
);

export const settingNamed = (part: string): Setting =>
  must(
    settings.find(({ name }) => name.includes(part)),
    `the table has ${part}`,
  );
