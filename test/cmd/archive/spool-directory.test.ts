/** No advice and no new address makes an archiver pass over a spool, which may have the only copy of some changes. */

import { mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { withSpoolDirectory } from "../../../cmd/archive/record/spool-directory.ts";

const check = (name: string, run: (parent: string) => Promise<void>) =>
  test(name, () => {
    const parent = mkdtempSync(join(tmpdir(), "kv-spools-"));
    return run(parent).finally(() => rmSync(parent, { recursive: true }));
  });

/** The names of the parts in the spool, or the error. */
const partsAt = (parent: string, server: string, location = "s3://bucket/a") =>
  withSpoolDirectory({ parent, server, location }, async ({ path }) =>
    readdirSync(path)
      .filter((name) => name.endsWith(".kva"))
      .join(),
  ).catch((error: Error) => error.message);

check("a spool that waits for another address of the store is named", async (parent) => {
  await withSpoolDirectory(
    { parent, server: "old", location: "s3://bucket/a" },
    async ({ path }) => {
      writeFileSync(join(path, "1.kva"), "");
      assert.is(await partsAt(parent, "new"), "", "a running archiver uploads its own spool");
    },
  );
  assert.is(await partsAt(parent, "new", "s3://bucket/b"), "");
  const said = await partsAt(parent, "new");
  const [, from = "", to = ""] = /^(\S+) has changes .* rename it to (\S+);/.exec(said) ?? [];
  assert.ok(to, said);
  renameSync(from, to);
  assert.is(await partsAt(parent, "new"), "1.kva");
});

check("the advice for a foreign directory keeps its changes", async (parent) => {
  const owner = { parent, server: "", location: "s3://bucket/a" };
  const path = await withSpoolDirectory(owner, async (directory) => directory.path);
  assert.equal(readdirSync(parent), []);
  writeFileSync(path, "");
  assert.match(await partsAt(parent, ""), /only copy .* chown -R; otherwise set --spool-dir/);
});

test.run();
