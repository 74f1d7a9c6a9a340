/** The file that tells the next start which method has ended the process. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { MethodNote } from "../../../node/service/guard/method-note.ts";

test("the next start finds only the last note", () => {
  const directory = mkdtempSync(join(tmpdir(), "kv-note-"));
  const note = new MethodNote(directory);
  try {
    const last = { label: "short", object: "cart/7", record: "2" };
    note.write({ label: "a longer label", object: "cart/7", record: "1" });
    note.clear();
    assert.is(new MethodNote(directory).fatal, null);
    note.write(last);
    assert.equal(new MethodNote(directory).fatal, last);
    note.close();
    assert.is(new MethodNote(directory).isLeftOver, false);
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test.run();
