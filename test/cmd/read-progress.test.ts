/** The progress of a long read if standard error is no terminal. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { ReadProgress } from "../../cmd/remote/read-progress.ts";
import type { Mode } from "../../server/store/format/mode.ts";

/** Reports a search once a second for 11 s, and returns the output. */
function shownIn(mode: Mode): string[] {
  const { stderr } = process;
  const real = { write: stderr.write.bind(stderr), isTTY: stderr.isTTY };
  const realNow = performance.now.bind(performance);
  const lines: string[] = [];
  let nowMs = 0;
  Object.assign(stderr, { write: (text: string) => lines.push(text) > 0, isTTY: false });
  performance.now = () => nowMs;
  try {
    const progress = new ReadProgress(mode);
    for (; nowMs <= 11_000; nowMs += 1_000) progress.showSearch(`a.\0a/${nowMs / 1_000}`);
    return lines;
  } finally {
    Object.assign(stderr, real);
    performance.now = realNow;
  }
}

test("a search prints a line every five seconds, but none among JSON", () => {
  const lines = ["kv: searching, now at a/5 …\n", "kv: searching, now at a/10 …\n"];
  assert.equal(shownIn("text"), lines);
  assert.equal(shownIn("json"), []);
});

test.run();
