/** Mistakes about members: who counts, from when on, and until when. Like those of `planted-bugs.ts`. */

import type { PlantedBug } from "./planted-bugs.ts";

const history = "server/raft/configuration-history.ts";

export const plantedMemberBugs: readonly PlantedBug[] = [
  {
    name: "members: a newcomer counts before its promotion is committed",
    aim: "members",
    file: "server/raft/configuration.ts",
    find: 'config.members.filter((member) => member.role === "voter").map',
    replace: 'config.members.filter((member) => member.role !== "learner").map',
  },
  {
    name: "members: an old directory's answers count",
    aim: "wipes",
    file: "server/raft/raft.ts",
    find: "if (isMember || !isCounted(message)) step(this, from, message, isMember);",
    replace: "step(this, from, message, isMember);",
  },
  {
    name: "members: a configuration stays in force when it is cut off",
    aim: "members",
    file: history,
    find: "    while (this.#versions.length > 1 && this.#last.index >= first.index) this.#versions.pop();\n",
    replace: "",
  },
  {
    name: "members: a second change begins before the first is committed",
    aim: "quick-changes",
    file: "server/raft/leader.ts",
    find: "if (isPending || !hasCommittedInTerm(raft))",
    replace: "if ((isPending && raft.log.commitIndex === 0) || !hasCommittedInTerm(raft))",
    also: {
      file: "server/replica/members/membership.ts",
      find: 'if (current !== committed) return { kind: "later" };',
      replace: "",
    },
  },
  {
    name: "members: a change begins before an entry of the term is committed",
    aim: "members",
    file: "server/raft/leader.ts",
    find: "if (isPending || !hasCommittedInTerm(raft))",
    replace: "if (isPending || raft.log.lastIndex < 0)",
  },
  {
    name: "members: another leader's change counts as one's own",
    aim: "quick-changes",
    file: "server/replica/members/cluster-requests.ts",
    find: "if (found !== null && found !== place.term) this.#settled(taken, null);",
    replace: "if (found !== null && found < 0) this.#settled(taken, null);",
  },
  {
    name: "members: an entry of a later version is skipped",
    file: "server/state/features/newer-entry.ts",
    find: 'if (command === null || command.op === "newer") throw new NewerEntry(index);',
    replace:
      'if (command === null || command.op === "newer") {\n    return { op: "refused", detail: `entry ${index}` };\n  }',
    also: {
      file: "server/replica/members/features.ts",
      find: "): string[] => features.filter((name) => !known.includes(name));",
      replace: "): string[] => features.filter((name) => known.length < 0 && name);",
    },
  },
  {
    name: "members: a feature comes into force when most members know it",
    aim: "upgrades",
    file: "server/replica/members/features.ts",
    find: "membersLacking(name, configuration, survey).length === 0",
    replace:
      "2 * membersLacking(name, configuration, survey).length < configuration.members.length",
  },
];
