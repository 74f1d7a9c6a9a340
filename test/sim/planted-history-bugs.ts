/** Mistakes in the history on disk. Like those of `planted-bugs.ts`. */

import type { PlantedBug } from "./planted-bugs.ts";

const files = "storage/history/history-files.ts";
const reader = "storage/history/segment-reader.ts";

export const plantedHistoryBugs: readonly PlantedBug[] = [
  {
    name: "history: a read at a revision misses the change right after it",
    file: reader,
    find: "countUpTo(places, revision - segment.after);\n    const offset",
    replace: "countUpTo(places, revision + 1 - segment.after);\n    const offset",
  },
  {
    name: "history: a snapshot leaves the changes of before",
    aim: "watches",
    file: "server/replica/watch/watches.ts",
    find: "    this.stored?.restart();\n",
    replace: "",
  },
  {
    name: "history: a start uses files that end before its state",
    aim: "watches",
    file: "storage/history/segment.ts",
    find: "if (waypoint.revision !== point.revision || waypoint.entryChain !== point.entryChain)",
    replace: "if (waypoint.revision > point.revision)",
  },
  {
    name: "history: the floor stays when a generation is deleted",
    aim: "history-files",
    file: files,
    find: "      this.#floor = index(Math.max(this.#floor, last.end?.revision ?? 0));\n",
    replace: "",
  },
  {
    name: "history: a resumed watch skips a change of a file",
    file: reader,
    find: "for (let at = place.count; at < found.length; at++) {",
    replace:
      "for (let at = place.count || Math.min(1, found.length - 1); at < found.length; at++) {",
  },
  {
    name: "history: a watcher that turns to the disk gets a part of a revision again",
    aim: "history-files",
    file: "server/replica/watch/watcher.ts",
    find: "this.#toldCount = hasMore ? this.#toldCount + 1 : 0;",
    replace: "this.#toldCount = 0;",
  },
];
