/** Mistakes in the guards of methods and jobs. The stories in `test/lab/guard` have to notice each. */

import type { PlantedBug } from "./planted-bugs.ts";

const confinement = "node/service/guard/confinement.ts";
const guard = "node/service/guard/method-guard.ts";

const bugs: readonly PlantedBug[] = [
  {
    name: "another node runs a call that was ended",
    file: guard,
    find: "    watchdog.ended({ ...run, served: history.lastServed() });\n",
    replace: "",
  },
  {
    name: "the nodes take no turns",
    file: confinement,
    find: "kv.lock(name, ",
    replace: "kv.lock(name + Math.random(), ",
  },
  {
    name: "a new leader starts the alarms of a method that blocks the old leader",
    file: confinement,
    find: "if (isPending && ",
    replace: "if (false && ",
  },
  {
    name: "slow methods follow each other without a pause",
    file: guard,
    find: "this.#busyMs >= busyMsMax",
    replace: "false",
  },
  {
    name: "a run leaves no note",
    file: guard,
    find: "    note.write({ label, object: key, record });\n",
    replace: "",
  },
  {
    name: "another node runs a job that blocks its node",
    file: "node/watchdog/job-guard.ts",
    find: "labels.includes(label)",
    replace: "false",
  },
  {
    name: "the job of a lost machine stays confined",
    file: "node/watchdog/blocked-nodes.ts",
    find: "Math.max(silentMsMin, blockedMs)",
    replace: "Infinity",
  },
];

export const plantedGuardBugs: readonly PlantedBug[] = bugs.map((bug) => ({
  ...bug,
  name: `guard: ${bug.name}`,
  simulator: "guard",
}));
