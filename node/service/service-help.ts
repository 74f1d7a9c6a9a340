/** The text that a service prints for `--help`. */

import { basename } from "node:path";
import { nodeFlagList } from "../config/node-flags.ts";
import type { ProgramFlags } from "../options.ts";

/** Null unless the command line asks for help. A program that declares `--help` or `-h` handles that flag itself. */
export function askedHelp(own: ProgramFlags | undefined): string[] | null {
  const [, program = "", ...words] = process.argv;
  const ofProgram = Object.entries(own ?? {});
  const isAsking = (word: string): boolean =>
    (word === "--help" || word === "-h") &&
    !ofProgram.some(([name, flag]) => word === `--${name}` || word === `-${flag?.short}`);
  if (!words.slice(0, words.includes("--") ? words.indexOf("--") : Infinity).some(isAsking)) {
    return null;
  }
  const rows = [
    ...ofProgram.map(([name, { type }]) => [`--${name}${type === "string" ? " VALUE" : ""}`]),
    ...nodeFlagList.map(([name, { value = "", help }]) => [`--${name} ${value}`, help]),
  ];
  const width = Math.max(...rows.map(([flag = ""]) => flag.length));
  return [
    `Usage: ${basename(program)} [flags]`,
    "",
    ...rows.map(([flag = "", help = ""]) => `  ${flag.padEnd(width)}  ${help}`.trimEnd()),
  ];
}
