/**
 * Checks the content of `b7abc4ed.tgz`: three data directories and a backup, with a keyspace that a split has made.
 * `about` in `b7abc4ed.json` explains the files.
 */

import type { ClusterNode } from "../e2e/cluster.ts";
import sample from "./b7abc4ed.json" with { type: "json" };
import { assertRequests, assertValues, type StoredRequest } from "./stored-samples.ts";

type Keyspace = (typeof sample.keyspaces)[keyof typeof sample.keyspaces];

interface Moment {
  /** Whether the data has the rows that were written after the backup. */
  readonly hasLater: boolean;
  /** Whether a member has not run this version yet. Until it does, a kept id and its result stay keys. */
  readonly lacksMember?: boolean;
}

const queuePath = ({ queue }: Keyspace): string => `/v1/jobs/${encodeURIComponent(queue)}`;

/** Expects these fields in the listed row of the key. */
const rowRead = (key: string, fields: object): StoredRequest => ({
  what: `the row ${key}`,
  path: `/v1/kv?prefix=${key}`,
  has: { rows: [{ key, ...fields }] },
});

function keyReads({ keys, lease }: Keyspace, { hasLater, lacksMember }: Moment): StoredRequest[] {
  // Each job was two keys: its state and its value, or its kept id and its result. `jobReads` finds them after the migration.
  const moved = Object.values(sample.jobs).filter(
    ({ state }) => !lacksMember || state !== "finished",
  );
  const count = keys - 2 * moved.length + (hasLater ? Object.keys(sample.laterRows).length : 0);
  return [
    { what: "the number of keys", path: "/v1/kv?count=true", has: { count }, soon: true },
    ...Object.entries(sample.expiresAt).map(([key, date]) =>
      rowRead(key, { expiresAtMs: Date.parse(date) }),
    ),
    ...Object.entries(sample.ttlSecondsBetween).map(([key, bounds]) =>
      rowRead(key, { ttlMs: { between: bounds.map((seconds) => seconds * 1_000) } }),
    ),
    ...sample.leasedKeys.map((key) => rowRead(key, { lease })),
  ];
}

function indexReads({ indexEntries }: Keyspace): StoredRequest[] {
  const { prefix, fields, equals, keys } = sample.index;
  const path = `/v1/indexes/rows?prefix=${prefix}&fields=${fields}`;
  return [
    { what: "the entries of the index", path: `${path}&count=true`, has: { count: indexEntries } },
    {
      what: "the order of the index",
      path: `${path}&equals=${encodeURIComponent(JSON.stringify(equals))}`,
      has: { rows: keys.map((key) => ({ key })) },
    },
  ];
}

function jobReads(keyspace: Keyspace): StoredRequest[] {
  const { jobs, result } = sample;
  return Object.entries(jobs).map(([id, job]) => ({
    what: `the job ${id}`,
    path: `${queuePath(keyspace)}/job?id=${id}`,
    has: { job: id === result.job ? { ...job, result: { value: result.text } } : job },
  }));
}

function changesOf(keyspace: Keyspace): StoredRequest[] {
  const { retry, takeOrder, leasedKeys, rows } = sample;
  return [
    {
      what: "the retry of a request from before the split",
      method: "POST",
      path: retry.path,
      headers: { "Idempotency-Key": retry.idempotencyKey },
      has: retry.answer,
    },
    rowRead("count/a", { value: rows["count/a"] }),
    ...[...takeOrder, null].map((id) => ({
      what: `a take gets ${id ?? "no job"}`,
      method: "POST",
      path: `${queuePath(keyspace)}/take`,
      json: { ttl: "1h" },
      has: { job: id === null ? null : { id } },
    })),
    { what: "the end of the lease", method: "DELETE", path: `/v1/leases/${keyspace.lease}` },
    ...leasedKeys.map((key) => ({ what: `${key} is deleted`, path: `/v1/kv/${key}`, status: 404 })),
  ];
}

function inEachKeyspace(requestsOf: (keyspace: Keyspace) => StoredRequest[]): StoredRequest[] {
  return Object.entries(sample.keyspaces).flatMap(([name, keyspace]) =>
    requestsOf(keyspace).map((request) => ({
      ...request,
      what: `${name}: ${request.what}`,
      path: keyspace.path + request.path,
      token: null,
    })),
  );
}

export const splitReads = (moment: Moment): StoredRequest[] =>
  inEachKeyspace((each) => [...keyReads(each, moment), ...indexReads(each), ...jobReads(each)]);

/** Values, deadlines, leases, the index and the jobs of both keyspaces. */
export async function assertSplitReads(node: ClusterNode, moment: Moment): Promise<void> {
  for (const { path, ownRows } of Object.values(sample.keyspaces)) {
    const rows = { ...sample.rows, ...ownRows };
    await assertValues(node, { ...sample, path, rows, bytes: {} }, { ...moment, filler: "" });
  }
  await assertRequests(node, splitReads(moment), { tokens: {} });
}

/** The remembered response, the order of the jobs, and the end of the lease. These requests change the data, so they work once. */
export async function assertSplitChanges(node: ClusterNode): Promise<void> {
  await assertRequests(node, inEachKeyspace(changesOf), { tokens: {} });
}
