/** The pages of an export if the nodes that answer are of an older version. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { ExportPages } from "../../cmd/transfer/export-pages.ts";
import type { ListRowsOptions } from "../../server/store/options.ts";
import { TestStore } from "../server/test-store.ts";

function olderPages(revision?: number) {
  const rows = new TestStore();
  const older = { ok: false, code: "not_implemented", detail: "older" } as const;
  const list = async (options: ListRowsOptions) =>
    options.revision === undefined ? rows.list(options) : older;
  const pages = new ExportPages({ store: { list }, hasHistory: true, prefix: "", revision });
  return { rows, pages };
}

test("an export goes on, and knows when it is no longer of one instant", async () => {
  const { rows, pages } = olderPages();
  await pages.pageAfter(null);
  await pages.pageAfter("a");
  assert.equal([pages.isMixed, pages.revision], [false, undefined]);
  await rows.put("c", new Uint8Array());
  assert.is((await pages.pageAfter("b")).rows.length, 1);
  assert.ok(pages.isMixed);
});

test("an export at a revision that the user has named fails", async () => {
  const error = await olderPages(7).pages.pageAfter(null).catch(String);
  assert.is(error, "StoreRefused: older");
});

test.run();
