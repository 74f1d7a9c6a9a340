/**
 * Builds `./kv-deno` with `deno compile`. Left alone it embeds the whole `node_modules`, some 800 MB of
 * tools; everything that is not needed while the program runs is excluded here.
 */

import { spawnSync } from "node:child_process";
import { existsSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { bundledFolders } from "./bundled.ts";
import { commitGlobal, gitCommitOf } from "./git-commit.js";

const needed = new Set(["node_modules/better-sqlite3", ...bundledFolders()]);

/** What lies in `directory` by its whole path; nothing where there is no such directory. */
function entries(directory: string): string[] {
  if (!existsSync(directory)) return [];
  return readdirSync(directory).map((name) => `${directory}/${name}`);
}

/** Every package that is there, scoped ones by scope and name. */
function installed(): string[] {
  return entries("node_modules").flatMap((path) => (path.includes("/@") ? entries(path) : [path]));
}

/** Of the SQLite addon only its JavaScript and the binary of this platform. */
function unneededOfSqlite(): string[] {
  const home = "node_modules/better-sqlite3";
  const binary = new RegExp(`/${process.platform}(?:musl)?-${process.arch}\\.node$`);
  const kept = new Set([`${home}/lib`, `${home}/prebuilds`, `${home}/package.json`]);
  return [
    ...entries(home).filter((path) => !kept.has(path)),
    ...entries(`${home}/prebuilds`).filter((path) => !binary.test(path)),
  ];
}

const excluded = [...installed().filter((path) => !needed.has(path)), ...unneededOfSqlite()];
// Deno has no flag that defines a constant.
const directory = mkdtempSync(".build-");
const preload = `./${directory}/constants.js`;
writeFileSync(
  preload,
  `${commitGlobal} = ${JSON.stringify(gitCommitOf("."))};\nglobalThis.kvEmbeddedRuntime = "deno";\n`,
);
const result = spawnSync(
  "node_modules/.bin/deno",
  [
    "compile",
    "--allow-all",
    "--no-check",
    "--no-lock",
    "--node-modules-dir=manual",
    ...excluded.flatMap((path) => ["--exclude", path]),
    "--preload",
    preload,
    "--output",
    "kv-deno",
    "cmd/kv.ts",
  ],
  { stdio: "inherit" },
);
rmSync(directory, { recursive: true });
process.exitCode = result.status ?? 1;
