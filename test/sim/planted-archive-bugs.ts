/** Mistakes of an archiver. The simulation in `test/cmd/archive/sim` has to notice each. */

import type { PlantedBug } from "./planted-bugs.ts";

const record = "cmd/archive/record";

const bugs: readonly PlantedBug[] = [
  {
    name: "a feed continues another history of the same term",
    file: `${record}/group-feed.ts`,
    find: "last.checksum !== checksum",
    replace: "false",
  },
  {
    name: "an archive without a point is current",
    file: `${record}/stored-archive.ts`,
    find: "return { isEmpty: true, lagMs: nowMs };",
    replace: "return { lagMs: 0 };",
  },
  {
    name: "the next process ignores the spool",
    file: `${record}/archiver.ts`,
    find: "const left = this.#spool.load();",
    replace: "const left = null as ReturnType<Spool['load']>;",
  },
  {
    name: "each cycle makes an object, however slow the store is",
    file: `${record}/spool.ts`,
    find: "if (isUploading && !mustClose",
    replace: "if (false && !mustClose",
  },
  {
    name: "the archiver believes its own clock",
    file: `${record}/archive-clock.ts`,
    find: "Math.abs(ownMs - steadyMs) <= clockToleranceMs",
    replace: "true",
  },
  {
    name: "lost objects count as stored",
    file: `${record}/archiver.ts`,
    find: "this.#replaceLost(await this.#stored.probe())",
    replace: "this.#replaceLost(0)",
  },
  {
    name: "the lag counts changes that only wait in the spool",
    file: `${record}/archiver.ts`,
    find: "if (isIdle && this.#spool.isEmpty)",
    replace: "if (true)",
  },
  {
    name: "an object has only the last part",
    file: `${record}/spool.ts`,
    find: "for (const run of part.runs)",
    replace: "for (const run of number === last ? part.runs : [])",
  },
  {
    name: "a spool takes any key",
    file: `${record}/spool-files.ts`,
    find: "const subject = `the spool ${this.#directory.path} belongs to an archive that`;",
    replace: "const subject = ``; if (isEncrypted) return new Uint8Array();",
  },
];

export const plantedArchiveBugs: readonly PlantedBug[] = bugs.map((bug) => ({
  ...bug,
  name: `archive: ${bug.name}`,
  simulator: "archive",
}));
