/** Mistakes in the life of replicas and in the relay. The simulator of keyspaces has to notice each. */

import type { PlantedBug } from "./planted-bugs.ts";

const bugs: readonly PlantedBug[] = [
  {
    name: "keyspaces: an acknowledgement leaves before its sync",
    file: "server/replica/loop/ready-handler.ts",
    find: "          this.#paused = ready;\n",
    replace: "          this.#paused = ready;\n          this.#send(ready.messagesAfterSync);\n",
  },
  {
    name: "keyspaces: a new directory has the incarnation of an earlier one",
    file: "storage/directory/replica-directories.ts",
    find: "incarnation: drawIncarnation(),",
    replace: 'incarnation: String(nodeId).padStart(32, "0"),',
  },
  {
    name: "keyspaces: a replica is deleted because an old catalog does not name it",
    file: "server/replica/shards/replicas.ts",
    find: "    if (record === undefined || record.incarnation !== held.incarnation) return;\n",
    replace:
      '    if (record?.incarnation !== held.incarnation && held.kind === "running") this.delete(group);\n' +
      "    if (record === undefined || record.incarnation !== held.incarnation) return;\n",
  },
  {
    name: "keyspaces: a relay is repeated after its outcome was unknown",
    file: "server/replica/relay/routing.ts",
    find: 'if (attempt.kind === "broken" && request.isWrite) return { kind: "unknown" };',
    replace: "",
  },
  {
    name: "keyspaces: a later directory begins as a founder",
    file: "server/replica/shards/replicas.ts",
    find: 'founders.map((founder) => memberOfShard(founder, "voter"));',
    replace: 'founders.map((one) => memberOfShard(one.node === self ? record : one, "voter"));',
  },
  {
    name: "keyspaces: a name is free while its old replicas can commit",
    file: "server/state/catalog/catalog.ts",
    find: ".length > fewestVoters / 2;",
    replace: ".length > fewestVoters + 9;",
  },
];

export const plantedKeyspaceBugs = bugs.map((bug): PlantedBug => ({
  ...bug,
  simulator: "keyspaces",
}));
