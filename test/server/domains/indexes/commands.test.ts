/** How `index create` waits for a build, and how errors print that command. */

import { execFileSync } from "node:child_process";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { executeLine } from "../../../../repl/execute/execute.ts";
import { creationAdvice } from "../../../../server/domains/indexes/store/index-text.ts";
import { renderLine } from "../../../../server/store/format/terminal-text.ts";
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

test("a shell reads the printed command back, for any prefix and field", () => {
  const texts = [
    "",
    "a b",
    "it's",
    '"$HOME" $(echo x) `echo y`',
    "*;#~!{a,b}\\",
    "\n'\n",
    "\t\u001b7\u2028\u202e é",
    "--help",
  ];
  for (const text of texts) {
    const advice = renderLine(
      creationAdvice({ prefix: text, fields: [text, "b"], flat: true }, "shop"),
    );
    const script = `kv() { printf '%s\\0' "$@"; }; ${advice.slice(advice.indexOf("kv index"))}`;
    const read = execFileSync("bash", ["-c", script], { encoding: "utf8" })
      .split("\0")
      .slice(2, -1);
    const words = [text, `${text},b`];
    const flags = ["--flat", "--keyspace", "shop"];
    assert.equal(read, text === "--help" ? [...flags, "--", ...words] : [...words, ...flags]);
  }
});

test.run();
