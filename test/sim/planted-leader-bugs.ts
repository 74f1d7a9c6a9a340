/** Bugs in the choice of leaders. They lose no data, so only the check of progress finds them. See `planted-bugs.ts`. */

import type { PlantedBug } from "./planted-bugs.ts";

const leaderChoice = "server/replica/loop/leader-choice.ts";

const bugs: readonly PlantedBug[] = [
  {
    name: "a sick leader stays",
    file: leaderChoice,
    find: "if (this.#rankOf(self) < ranks.evicted) {",
    replace: "if (true) {",
  },
  {
    name: "the leadership returns to a sick node",
    file: "server/replica/shards/steering.ts",
    find: " && view.isFitToLead(planned)",
    replace: "",
  },
  {
    name: "a lost leadership leaves no penalty",
    file: leaderChoice,
    find: "? ranks.penalized : ranks.fit",
    replace: "? ranks.fit : ranks.fit",
  },
  {
    name: "a leader that receives nothing names no successor",
    file: "server/raft/leader.ts",
    find: 'if (to !== undefined) raft.send(to, { type: "timeoutNow", term: raft.term });',
    replace: "",
  },
];

export const plantedLeaderBugs: readonly PlantedBug[] = bugs.map((bug) => ({
  ...bug,
  name: `sick nodes: ${bug.name}`,
  simulator: "sick-nodes",
}));
