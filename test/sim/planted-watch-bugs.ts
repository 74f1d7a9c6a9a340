/** Mistakes about who is told of what, and from when on. Like those of `planted-bugs.ts`. */

import type { PlantedBug } from "./planted-bugs.ts";

const hub = "server/replica/watch/watches.ts";
const watcher = "server/replica/watch/watcher.ts";
const history = "server/replica/watch/change-history.ts";
const ends = "server/replica/requests/watching.ts";

export const plantedWatchBugs: readonly PlantedBug[] = [
  {
    name: "watch: a key is told of as often as an entry changes it",
    file: hub,
    find: "isRepeating ? netChanges(this.#entry) : this.#entry;",
    replace: "isRepeating ? [...this.#entry] : this.#entry;",
  },
  {
    name: "watch: of a key that an entry changes twice what was in between is told",
    aim: "watches",
    file: hub,
    find: "    else net.set(change.key, { ...change, revisionsBefore, rowBefore });",
    replace: "    else net.set(change.key, change);",
  },
  {
    name: "watch: it goes on one revision late",
    file: hub,
    find: "since: index(since ?? this.#appliedIndex),",
    replace: "since: index(since === null ? this.#appliedIndex : since + 1),",
  },
  {
    name: "watch: it goes on one revision early",
    file: history,
    find: "this.at(first + at).revision > revision;",
    replace: "this.at(first + at).revision >= revision;",
  },
  {
    name: "watch: what is not applied yet is told of as if it were",
    file: watcher,
    find: 'events.push({ type: "progress", revision: this.#toldRevision });',
    replace: 'events.push({ type: "progress", revision: index(this.#toldRevision + 1) });',
  },
  {
    name: "watch: progress passes over changes that are waited for",
    aim: "slow-network",
    file: watcher,
    find: "if (this.#queue.length > 0 || this.#scanPlace !== null) return events;",
    replace: "if (this.#scanPlace !== null) return events;",
  },
  {
    name: "watch: progress passes over changes that are looked for",
    file: watcher,
    find: "if (this.#queue.length > 0 || this.#scanPlace !== null) return events;",
    replace: "if (this.#queue.length > 0) return events;",
  },
  {
    name: "watch: what no longer fits into the queue is left out",
    file: watcher,
    find: "      else this.#scanPlace = place;\n",
    replace: "",
  },
  {
    name: "watch: a revision is called whole before its last change",
    aim: "watches",
    file: watcher,
    find: "    if (next !== undefined) return history.at(next).revision === change.revision;\n",
    replace: "    if (next !== undefined) return history.at(next).revision > change.revision;\n",
  },
  {
    name: "watch: the history claims to reach further back than it does",
    aim: "watches",
    file: history,
    find: "    this.#floor = revision;\n    this.#bytes -= bytes;",
    replace: "    this.#floor = (revision - 1) as Index;\n    this.#bytes -= bytes;",
  },
  {
    name: "watch: a snapshot leaves the history of before",
    aim: "watches",
    file: history,
    find: "    this.#bytes = 0;\n    this.#floor = appliedIndex;",
    replace: "    this.#bytes = 0;",
  },
  {
    name: "watch: a snapshot does not end the watches",
    aim: "watches",
    file: hub,
    find: '    this.#endAll("replaced");\n',
    replace: "",
  },
  {
    name: "watch: a history that outlives its process reaches back further than before",
    aim: "watches",
    file: "server/replica/watch/history-rows.ts",
    find: "return { appliedIndex, floor: history.floor, rows: rowsOf(history) };",
    replace: "return { appliedIndex, floor: index(0), rows: rowsOf(history) };",
  },
  {
    name: "watch: what went with its time is told as deleted",
    file: "server/state/keys/expire.ts",
    find: '      rows.remove(key, "expire");\n',
    replace: "      rows.remove(key);\n",
  },
  {
    name: "watch: what a node has not heard of is taken for the future",
    aim: "watches",
    file: ends,
    find: "if (since !== undefined && since <= watches.appliedIndex && isCurrent) done",
    replace: "if (since !== undefined && isCurrent) done",
  },
  {
    name: "watch: now is what the node happens to know",
    aim: "slow-network",
    file: ends,
    find: "if (since !== undefined && since <= watches.appliedIndex && isCurrent) done",
    replace: "if ((since ?? 0) <= watches.appliedIndex && isCurrent) done",
  },
  {
    name: "watch: the end of a range is part of it",
    file: "server/replica/watch/watch-index.ts",
    find: "compareKeys(key, start) >= 0 && compareKeys(key, end) < 0;",
    replace: "compareKeys(key, start) >= 0 && compareKeys(key, end) <= 0;",
  },
  {
    name: "watch: who watches everything is told of what is hidden",
    aim: "watches",
    file: "server/replica/watch/watch-index.ts",
    find: "      if (length === 0 && isHidden(key)) continue;\n",
    replace: "",
  },
  {
    name: "watch: what stood there before is looked up in the wrong place",
    file: history,
    find: "if (earlier.key === key) return earlier.row;",
    replace:
      "if (earlier.key === key) return this.at(Math.min(place + 1, this.nextPlace - 1)).row;",
  },
  {
    name: "watch: a browser gets the id of a revision with its first change",
    file: "server/store/format/event-json.ts",
    find: 'const isWhole = event.type === "progress" || event.isLast;',
    replace: "const isWhole = event.revision > 0;",
  },
  {
    name: "watch: a client counts on where the last connection has broken off",
    aim: "watches",
    file: "client/watch/watch-place.ts",
    find: "    this.#partial.come = 0;\n",
    replace: "",
  },
  {
    name: "watch: every change is told with one content type",
    file: "server/store/format/event-json.ts",
    find: "contentType: row?.contentType ?? undefined,",
    replace: 'contentType: row === null ? undefined : "text/plain",',
  },
  {
    name: "watch: what stood there before is never told",
    file: watcher,
    find: "const before = this.#rowBefore(change);",
    replace: "const before = null;",
  },
  {
    name: "watch: a node that is cut off says that nothing was left out",
    file: hub,
    find: "    if (this.#options.hasLeader?.() === false) return;\n",
    replace: "",
  },
  {
    name: "watch: four changes are remembered, however many there is room for",
    file: history,
    find: "const isOver = this.nextPlace - this.firstPlace > changesMax ||",
    replace: "const isOver = this.nextPlace - this.firstPlace > 4 + 0 * changesMax ||",
  },
];
