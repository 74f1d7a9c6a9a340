/** Mistakes of reads that wait: for a change, a revision, a recent state. Like those of `planted-bugs.ts`. */

import type { PlantedBug } from "./planted-bugs.ts";

const bounds = "server/replica/requests/replica-calls.ts";
const poll = "server/store/long-poll.ts";
const client = "server/replica/requests/replica-reads.ts";

export const plantedReadBugs: readonly PlantedBug[] = [
  {
    name: "reads: the revision before the one that was asked for is enough",
    file: bounds,
    find: "!(await reaches(node, minRevision, timeoutMs))",
    replace: "!(await reaches(node, minRevision - 1, timeoutMs))",
  },
  {
    name: "reads: whoever waits for a revision is let go with the next one",
    aim: "waiting-reads",
    file: "server/replica/watch/watches.ts",
    find: "      if (waiting.revision > this.#appliedIndex) continue;\n",
    replace: "",
  },
  {
    name: "reads: a state of any age is recent enough",
    aim: "waiting-reads",
    file: bounds,
    find: "if (ageMs !== null && ageMs <= maxStaleMs) return null;",
    replace: "if (ageMs !== null) return null;",
  },
  {
    name: "reads: a revision that has not come yet is refused at once",
    aim: "waiting-reads",
    file: bounds,
    find: "reaches(node, minRevision, timeoutMs)",
    replace: "reaches(node, minRevision, 0)",
  },
  {
    name: "reads: a state that is too old is refused at once",
    aim: "waiting-reads",
    file: bounds,
    find: "if (node.clock.monotonicMs() >= endMs) {",
    replace: "if (endMs > 0) {",
  },
  {
    name: "reads: a read does not wait for its minimum revision",
    aim: "waiting-reads",
    file: client,
    find: 'if (level !== "local") return this.#readNewest(',
    replace: 'if (level !== "local" && minRevision === undefined) return this.#readNewest(',
  },
  {
    name: "reads: a state that is being made anew is shown",
    aim: "repairs",
    file: client,
    find: 'if (level === "local" && replica.info.repairs?.state) {',
    replace: 'if (level === "local" && replica.info.repairs?.state && minRevision === -1) {',
  },
  {
    name: "long poll: what one knows already is a change",
    aim: "waiting-reads",
    file: poll,
    find: "return row.revision > after;",
    replace: "return true;",
  },
  {
    name: "long poll: it waits for what comes from now on, whatever one knows",
    aim: "waiting-reads",
    file: poll,
    find: "{ ...watching, since: after };",
    replace: "watching;",
  },
  {
    name: "long poll: that a key has gone is forgotten with the history",
    aim: "slow-network",
    file: poll,
    find: "if (row === null) return compacted !== null;",
    replace: "if (row === null) return false;",
  },
  {
    name: "long poll: a sign that nothing was left out is a change",
    aim: "waiting-reads",
    file: poll,
    find: 'if (event.type !== "progress") return event.revision;',
    replace: "return event.revision;",
  },
  {
    name: "long poll: nothing came, whatever there is now",
    aim: "slow-network",
    file: poll,
    find: "if (!answer.ok || answer.row?.revision !== before.row?.revision) return now(answer);",
    replace: "if (!answer.ok) return now(answer);",
  },
  {
    name: "long poll: it begins to listen when it has looked at the row",
    aim: "waiting-reads",
    file: poll,
    find: "const hearing = firstChange(watch.batches);",
    replace:
      "const hearing = { catch: () => {}, then: (done: () => void) => void firstChange(watch.batches).then(done) };",
  },
  {
    name: "long poll: what has gone while the row was read is not looked for",
    aim: "slow-network",
    file: poll,
    find: "return (await whatWasMissed(poll, { after, answer })) ?? unchanged;",
    replace: "return unchanged;",
  },
  {
    name: "long poll: it hardly waits",
    aim: "waiting-reads",
    file: poll,
    find: "const watching = { key, signal, forMs };",
    replace: "const watching = { key, signal, forMs: forMs / 20 };",
  },
  {
    name: "long poll: it waits far too long",
    aim: "waiting-reads",
    file: poll,
    find: "const watching = { key, signal, forMs };",
    replace: "const watching = { key, signal, forMs: 5 * forMs };",
  },
  {
    name: "long poll: it waits for one who has gone",
    aim: "waiting-reads",
    file: poll,
    find: "const giveUp = (): void => given.abort();",
    replace: "const giveUp = (): void => {};",
  },
  {
    name: "long poll: a change is told with what stood there before it",
    aim: "waiting-reads",
    file: poll,
    find: "return now(await store.get(key, { ...options, minRevision: came }));",
    replace:
      'return now({ ok: true, level: options.level ?? "linearizable", row: null, revision: came });',
  },
];
