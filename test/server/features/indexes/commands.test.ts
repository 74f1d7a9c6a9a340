/** How `index create` waits for a build. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { executeLine } from "../../../../repl/execute/execute.ts";
import type { CommandStore } from "../../../../server/store/command-store.ts";

const building = {
  prefix: "u/",
  fields: ["a"],
  flat: false,
  state: "building",
  entries: 0,
  skipped: 0,
};

/** The node reports these changes of the status. */
async function printed(...changes: object[]): Promise<string> {
  const answers = [
    { created: true, ...building },
    ...changes.map((change) => ({ indexes: [{ ...building, ...change }] })),
  ];
  const store = {
    send: async () => ({ ok: true, bytes: Buffer.from(JSON.stringify(answers.shift())) }),
    signalAfter() {
      const pause = new AbortController();
      queueMicrotask(() => pause.abort());
      return pause.signal;
    },
  } as unknown as CommandStore;
  const lines: string[] = [];
  const print = async (line: string) => void lines.push(line);
  const { text } = await executeLine(store, "index create u/ a", { columns: null, print });
  return [...lines, text].join("\n");
}

test("a long build shows its progress", async () => {
  const steps = Array.from({ length: 9 }, () => ({ entries: 5, builtThrough: "u/5" }));
  assert.is(
    await printed(...steps, { state: "ready", entries: 9 }),
    "building, 5 entries, now at u/5\ncreated: ready, 9 entries",
  );
});

test("the wait fails if the build is paused, or the index is deleted", async () => {
  assert.match(
    await printed({ paused: "quota" }),
    /^error: .*paused until the data is below its quota/,
  );
  assert.match(
    await printed({ state: "dropping" }),
    /^error: another request has deleted the index/,
  );
});

test.run();
