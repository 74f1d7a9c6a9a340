/** Entries from before the feature `result-codes` store the results that 5eab9d2 stored for them. */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import "../../server/app/domains.ts";
import { fingerprintBytes, type Command } from "../../server/state/commands/command.ts";
import { valueBytesMax, type Row } from "../../server/state/commands/row.ts";
import { prefixRange } from "../../server/state/commands/key-range.ts";
import { rejectionReasons } from "../../server/state/commands/rejection.ts";
import { jobToken } from "../../server/domains/jobs/state/job-rows.ts";
import { firstReusedId, stemOf } from "../../server/domains/jobs/state/reused-ids.ts";
import { decodeResult } from "../../server/state/commands/result-codec.ts";
import {
  type TransactionOperation,
  leasedKeysMax,
  leaseKeysMax,
} from "../../server/state/commands/transaction.ts";
import {
  streamOperation,
  type StreamOperation,
} from "../../server/domains/streams/state/stream.ts";
import { indexListKey } from "../../server/domains/indexes/state/index-rows.ts";
import { newestRules } from "../../server/state/keys/newest-rules.ts";
import { index } from "../../server/raft/entry.ts";
import { deadlinesMax } from "../../server/state/earlier/deadline-limit.ts";
import { shallowIndexRules } from "../../server/state/earlier/shallow-indexes.ts";
import { lineOf, pageKey } from "../../server/domains/jobs/state/step-pages.ts";
import { rulesIn } from "../../server/state/rules.ts";
import { execute } from "../../server/state/keys/execute.ts";
import { rowOf } from "../../server/state/rows/rows.ts";
import { scenario } from "../e2e/scope.ts";
import { skipped } from "../harness/skipped.ts";
import { MapRequests } from "../../lab/state/map-requests.ts";
import { MapRows } from "../../lab/state/map-rows.ts";
import { checkOutInto, whyNoHistory } from "./history.ts";

const utf8 = (text: string): Uint8Array => new TextEncoder().encode(text);
const none = new Uint8Array(0);
const long = new Uint8Array(valueBytesMax - 1);
const line = lineOf({ kind: "step", name: "a", at: 0 });
const step = {
  op: "appendStep",
  queue: "q",
  token: "00000000000001-b",
  isSignal: false,
  line,
} as const;

/** Rows that make each kind of rejection possible. */
function firstRows(): Map<string, Row> {
  const rows = new Map<string, Row>();
  const add = (key: string, value: Uint8Array): void => {
    const revision = index(1);
    rows.set(key, rowOf({ key, value, contentType: null }, revision, revision));
  };
  for (let i = 0; i <= 10_000; i++) add(`many/${i}`, none);
  for (let i = 0; i < 5; i++) add(`long/${i}`, long);
  add('te"xt', utf8("text"));
  add("seven", utf8("7"));
  add("large", utf8(String(2n ** 63n - 1n)));
  add(`q/due/${step.token}`, utf8('{"attempt":1,"isTaken":true}'));
  add("q/job/b.steps000", line);
  return rows;
}

interface Counts {
  readonly deadlines?: number;
  readonly leased?: number;
  readonly ofLease?: number;
}

const plain = { value: none, contentType: null };
const place = { value: none, ttlMs: 1_000, waits: true };

/** Each is done on rows that are as full as `Counts` says. */
const rejections: readonly (readonly [TransactionOperation, Counts?])[] = [
  [{ op: "put", key: "a", ...plain, ttlMs: 1_000 }, { deadlines: deadlinesMax }],
  [{ op: "leaseGrant", ttlMs: 1_000 }, { deadlines: deadlinesMax }],
  [{ op: "join", key: "lock/a", lease: null, ...place }, { deadlines: deadlinesMax }],
  [{ op: "put", key: "a", ...plain, lease: 77 }],
  [{ op: "leaseRenew", lease: 77 }],
  [{ op: "leaseRevoke", lease: 77 }],
  [{ op: "join", key: "lock/a", lease: 77, ...place }],
  [{ op: "put", key: "a", ...plain, lease: 2 }, { ofLease: leaseKeysMax }],
  [{ op: "put", key: "a", ...plain, lease: 2 }, { leased: leasedKeysMax }],
  [{ op: "setValue", key: "lock/a", token: 9, value: none }],
  [{ op: "deleteRange", range: prefixRange("many/"), limit: null }],
  [{ op: "incr", key: 'te"xt', by: 1n, min: null, max: null }],
  [{ op: "max", key: 'te"xt', value: 1n }],
  [{ op: "incr", key: "large", by: 1n, min: null, max: null }],
  [{ op: "incr", key: "seven", by: -8n, min: 0n, max: null }],
  [{ op: "incr", key: "new", by: 8n, min: null, max: 7n }],
  [{ op: "append", key: "long/1", value: utf8("ab") }],
  [{ op: "range", range: prefixRange("long/"), limit: 5 }],
];

/** No version that stores sentences knows these operations. */
const laterRejections: typeof rejections = [
  [{ op: "finishJob", queue: "q", token: "00000000000001-a", result: null }],
  [{ ...step, isSignal: true }],
  [step],
  [{ ...step, line: lineOf({ kind: "step", name: "b", at: 0, value: "1".repeat(1 << 20) }) }],
];

const present = { execute, MapRows, MapRequests };

/** What the version of `modules` remembers of each rejection, after a lease was granted at index 2. */
function remembered(modules: typeof present, remembersCodes: boolean): Uint8Array[] {
  const all = remembersCodes ? [...rejections, ...laterRejections] : rejections;
  return all.map(([operation, { deadlines, leased, ofLease } = {}]) => {
    const rows = new modules.MapRows(firstRows());
    const requests = new modules.MapRequests();
    const run = (at: number, only: TransactionOperation): void => {
      const once = { op: "transaction", conditions: [], then: [only], otherwise: [] } as const;
      const fingerprint = new Uint8Array(fingerprintBytes);
      const command: Command = { op: "once", requestKey: `r${at}`, fingerprint, command: once };
      modules.execute(rows, requests, {
        command,
        entry: { index: index(at), timeMs: 1 },
        rules: rulesIn({ features: remembersCodes ? ["result-codes"] : [] }),
      });
    };
    run(2, { op: "leaseGrant", ttlMs: 1_000 });
    const fixed = (value: unknown): PropertyDescriptor => ({ value });
    if (deadlines !== undefined) Object.defineProperty(rows.deadlines, "count", fixed(deadlines));
    if (leased !== undefined) Object.defineProperty(rows.leased, "count", fixed(leased));
    if (ofLease !== undefined) {
      Object.defineProperty(
        rows.leased,
        "countOf",
        fixed(() => ofLease),
      );
    }
    run(3, operation);
    const answer = requests.find("r3")?.answer;
    assert.ok(answer, operation.op);
    return answer;
  });
}

scenario(
  "before the feature, a rejection is remembered as 5eab9d2 remembered it",
  async (scope) => {
    const reason = whyNoHistory("5eab9d2");
    if (reason !== null) return skipped(reason);
    const source = checkOutInto(scope.temporaryDirectory(), "5eab9d2");
    const load = async (path: string): Promise<typeof present> =>
      (await import(join(source, path))) as typeof present;
    const released = {
      ...(await load("server/state-machine/execute.ts")),
      ...(await load("test/server/map-rows.ts")),
      ...(await load("test/server/map-requests.ts")),
    };
    assert.equal(remembered(present, false), remembered(released, false));
  },
);

const putOf = (key: string, json: string): TransactionOperation => ({
  ...{ op: "put", key, contentType: null },
  value: utf8(json),
});
const tagsFrom = (first: number, length: number): string =>
  JSON.stringify({ tags: Array.from({ length }, (_, at) => first + at) });
const onStream = (more: Partial<StreamOperation> = {}): StreamOperation => ({
  ...{ ...streamOperation("s", "write"), value: utf8("a") },
  ...more,
});
const sent = (epoch: number, seq: number) => onStream({ producer: { id: "p", epoch, seq } });

const reusedId = (nth: number): string =>
  firstReusedId(stemOf("j"), String(nth).padStart(20, "0"), "taken");
/** Adds a taken job with the id `j`, so that id stays free. */
const reusing = (
  nth: number,
  state = '{"attempt":1,"isTaken":true,"id":"j"}',
): TransactionOperation => ({
  ...{ op: "putJob", queue: "q", token: jobToken(1, reusedId(nth)), contentType: null },
  ...{ state: utf8(state), value: none },
});
const signalOf = (storedMs: number): TransactionOperation => ({
  ...{ op: "signalById", queue: "q", id: "j" },
  line: lineOf({ kind: "signal", name: "a", at: 0, storedMs }),
});
const childrenLine = '{"name":"a","at":0,"kind":"children","queue":"k","ids":["c"]}\n';
const waitLine = '{"name":"a","at":0,"kind":"wait","untilMs":1}\n';

/** Only an entry before `release-3` rejects it. */
const tooDeep = [putOf("a", `${'{"a":'.repeat(100)}1${"}".repeat(100)}`)];

/** The transactions that strict indexes and streams reject. */
const newestRejections: readonly (readonly TransactionOperation[])[] = [
  [putOf("a", tagsFrom(1, 1)), putOf("b", tagsFrom(1, 1))],
  [putOf("a", tagsFrom(0, 65))],
  tooDeep,
  Array.from({ length: 65 }, (_, at) => putOf(`k${at}`, tagsFrom(64 * at, 64))),
  [putOf("q/job/1.result", tagsFrom(1, 1))],
  [onStream({ action: "append" })],
  [onStream(), onStream({ action: "create", keepMs: 1 })],
  [onStream(), onStream({ contentType: "text/plain" })],
  [onStream(), onStream({ action: "restart", owner: "o" })],
  [onStream({ closes: true }), onStream()],
  [onStream(), onStream({ after: { start: 1, at: 1 } })],
  [onStream({ seq: "b" }), onStream({ seq: "a" })],
  [sent(1, 0), sent(0, 1)],
  [sent(0, 1)],
  [sent(0, 0), sent(1, 1)],
  [onStream({ action: "restart", owner: "job:q/1/step", value: none }), onStream()],
  [onStream(), onStream({ keepMs: 1 })],
  [putOf("a", '{"tags":[{}]}')],
  [...[1, 2].map((nth) => reusing(nth)), signalOf(0)],
  [
    ...Array.from({ length: 65 }, (_, at) => reusing(at)),
    { op: "cancelById", queue: "q", id: "j", children: true, wallMs: 1, writable: null },
  ],
  [
    reusing(1),
    putOf(pageKey("q", reusedId(1), 0), childrenLine),
    { op: "cancelById", queue: "q", id: "j", children: true, wallMs: 1, writable: ["q/"] },
  ],
  [
    reusing(1),
    putOf(
      pageKey("q", reusedId(1), 0),
      childrenLine.replace('"c"', Array(10_001).fill('"c"').join()),
    ),
    { op: "cancelById", queue: "q", id: "j", children: true, wallMs: 1, writable: ["q/", "k/"] },
  ],
  [reusing(1), putOf(pageKey("q", reusedId(1), 0), waitLine), signalOf(2)],
  [reusing(1), reusing(2, '{"attempt":0}')],
  [{ op: "put", key: "missing", ...plain, keepsDeadline: true }],
];

const onQueue = { op: "deleteRange", range: prefixRange("p/"), limit: null } as const;
const added = (id: string) =>
  ({
    op: "putJob",
    queue: "p",
    token: `00000000000001-${id}`,
    state: utf8('{"attempt":0}'),
    ...plain,
  }) as const;
const page = { op: "put", key: "p/job/a.steps000", ...plain, value: line } as const;

/** The transactions that collide with the queue of `rowsWithQueue`. */
const ofQueues: readonly (readonly TransactionOperation[])[] = [
  [onQueue],
  [{ ...onQueue, addresses: "keep" }],
  [{ op: "delete", key: page.key }],
  [added("key")],
  [putOf("p/job/a", "")],
  [{ ...added("b"), state: utf8('{"attempt":0,"group":"closed"}') }],
  ["one", "other"].map((group) => ({
    ...added("b"),
    state: utf8(JSON.stringify({ attempt: 0, group })),
  })),
];

/** A job with a page, a closed group, a key in the place of a job, and more parts than a deletion can pass. */
function rowsWithQueue(): MapRows {
  const rows = new MapRows(new Map());
  const close = { queue: "p", group: "closed", change: "close", limit: null } as const;
  const then = [added("a"), { op: "changeJobGroup", ...close } as const];
  const command = { op: "transaction", conditions: [], then, otherwise: [] } as const;
  const entry = { index: index(1), timeMs: 1 };
  execute(rows, new MapRequests(), { command, entry, rules: newestRules() });
  for (const row of [page, { key: "p/job/key", ...plain }]) rows.put(row, index(1));
  for (let at = 0; at < 10_000; at++) rows.put({ ...page, key: `p/job/${at}.steps000` }, index(1));
  return rows;
}

function rememberedNow(then: readonly TransactionOperation[]): Uint8Array {
  const rows = ofQueues.includes(then) ? rowsWithQueue() : new MapRows(new Map());
  const requests = new MapRequests();
  const definition = { prefix: "", fields: ["tags[]"], flat: false, isReady: true };
  const indexes = [true, false].map((unique, id) => ({ ...definition, unique, id }));
  const list = utf8(JSON.stringify({ lastId: 1, indexes, dropped: [] }));
  rows.put({ key: indexListKey, value: list, contentType: null }, index(1));
  const rules = { ...newestRules(), ...(then === tooDeep && { indexes: shallowIndexRules }) };
  const once = { op: "transaction", conditions: [], then, otherwise: [] } as const;
  const fingerprint = new Uint8Array(fingerprintBytes);
  const command: Command = { op: "once", requestKey: "r", fingerprint, command: once };
  execute(rows, requests, { command, entry: { index: index(9), timeMs: 1 }, rules });
  return requests.find("r")?.answer ?? none;
}

test("every reason for a rejection is remembered by its code once the feature is in force", () => {
  const answers = [
    ...remembered(present, true),
    ...[...newestRejections, ...ofQueues].map(rememberedNow),
  ];
  const reasons = answers.map((answer) => {
    const result = decodeResult(answer);
    return result?.op === "failed" && "reason" in result.why ? result.why.reason : result;
  });
  assert.equal(new Set(reasons), new Set(rejectionReasons().filter(Boolean)));
});

test.run();
