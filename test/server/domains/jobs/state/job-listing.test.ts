/** A list with jobs, as an export and the deletion of a queue read it, while most jobs of a queue are still stored as keys. */

import { Buffer } from "node:buffer";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { MapRows } from "../../../../../lab/state/map-rows.ts";
import { index } from "../../../../../server/raft/entry.ts";
import { jobToken, jobValueKey } from "../../../../../server/domains/jobs/state/job-rows.ts";
import { prefixRange } from "../../../../../server/state/commands/key-range.ts";
import { JobListing } from "../../../../../server/domains/jobs/state/job-listing.ts";
import {
  encodeRecord,
  newJob,
  recordKeyOf,
} from "../../../../../server/domains/jobs/state/job-record.ts";
import { queueListKey } from "../../../../../server/domains/jobs/state/job-table.ts";
import type { RowReader } from "../../../../../server/state/rows/rows.ts";

const ids = Array.from({ length: 1_000 }, (_, nth) => String(1_000 + nth));
const isRecord = (id: string): boolean => id.endsWith("99");

/** Counts the rows that its scans pass. */
function migratingQueue() {
  const [rows, revision] = [new MapRows(new Map()), index(1)];
  const put = (key: string, value: Uint8Array) =>
    rows.put({ key, value, contentType: null }, revision);
  put(queueListKey("q"), Buffer.alloc(0));
  for (const id of ids) {
    const [token, value] = [jobToken(1, id), Buffer.from(id)];
    const place = { queue: "q", lane: "", dueMs: 1, ordinal: 0, id };
    const state = { token, stateBytes: Buffer.from('{"attempt":0}') };
    const job = newJob(place, state, { value, contentType: null }, { revision });
    put(recordKeyOf("q", id), isRecord(id) ? encodeRecord(job) : Buffer.from(token));
    if (!isRecord(id)) put(jobValueKey("q", id), value);
  }
  const counts = { scanned: 0 };
  const reader: RowReader = {
    get: (key) => rows.get(key),
    revisions: (key) => rows.revisions(key),
    *scan(range, options) {
      for (const row of rows.scan(range, options)) yield (counts.scanned++, row);
    },
  };
  const values = new JobListing(reader).scan(prefixRange("q/job/"), {
    reverse: false,
    keysOnly: false,
  });
  return { counts, values };
}

test("a list has the value of each job once, whether it is a key or a record", () => {
  const found = Array.from(migratingQueue().values, ({ key, value }) => [
    key,
    Buffer.from(value).toString(),
  ]);
  assert.equal(
    found,
    ids.map((id) => [jobValueKey("q", id), id]),
  );
});

test("a page does not search for the next record beyond its own keys", () => {
  const { counts, values } = migratingQueue();
  assert.is(Iterator.from(values).take(10).toArray().length, 10);
  assert.ok(counts.scanned <= 25, `${counts.scanned} rows`);
});

test.run();
