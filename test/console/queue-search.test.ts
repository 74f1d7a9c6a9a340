/** The console finds queues among other keys, with few requests. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { recordKey } from "../../client/objects/call-rows.ts";
import type { QueryParameters } from "../../console/api.ts";
import type { ListedKeys } from "../../console/listing.ts";
import { searchQueues } from "../../console/queue-search.ts";
import {
  dueKey,
  jobToken,
  jobValueKey,
  logLane,
  scheduleLane,
  wallLane,
} from "../../server/domains/jobs/state/job-rows.ts";

const many = (count: number, keyOf: (id: string) => string): string[] =>
  Array.from({ length: count }, (_, at) => keyOf(String(at).padStart(6, "0")));

const jobs = (queue: string, count = 1, lane = ""): string[] => [
  ...many(count, (id) => dueKey(queue, jobToken(1_767_225_600_000, id, lane))),
  ...many(count, (id) => jobValueKey(queue, id)),
];

/** Searches the keys to the end, and counts the listings and pages. */
async function searched(keys: readonly string[], prefixes = [""]) {
  const sorted = keys.toSorted();
  const found = { names: [] as string[], skipped: [] as string[], listings: 0, pages: 0 };
  const list = async (asked: QueryParameters): Promise<ListedKeys> => {
    found.listings++;
    const [prefix, start, delimiter] = [
      asked["prefix"] ?? "",
      asked["start"] ?? "",
      asked["delimiter"] ?? "",
    ];
    const entries = new Map<string, boolean>();
    for (const key of sorted.filter((each) => each >= start && each.startsWith(prefix))) {
      const at = key.indexOf(delimiter, prefix.length);
      entries.set(at < 0 ? key : key.slice(0, at + delimiter.length), at >= 0);
    }
    const page = [...entries].slice(0, Number(asked["limit"]));
    return {
      rows: page.flatMap(([key, isGroup]) => (isGroup ? [] : { key, revision: 1 })),
      prefixes: page.flatMap(([key, isGroup]) => (isGroup ? key : [])),
      ...(entries.size > page.length && { cursor: "more" }),
    };
  };
  let start: string | undefined;
  do {
    const page = await searchQueues(list, { prefixes, start, namesMax: 25 });
    found.names.push(...page.names);
    found.skipped.push(...page.skipped);
    found.pages++;
    ({ start } = page);
  } while (start !== undefined);
  return found;
}

test("queues have any name, and failed jobs belong to the queue that they come from", async () => {
  const names = ["a/b/c/d", "due", "mail", "mail/eu", "overdue", "{x}"];
  const others = ["invoice/due/2026", "motd", ...jobs("mail/failed"), ...jobs("old/failed")];
  const found = await searched([...names.flatMap((name) => jobs(name)), ...others]);
  assert.equal(found.names.toSorted(), [...names, "old"].toSorted());
  assert.is(found.listings, 1);
});

test("the number of jobs does not change the number of requests", async () => {
  const found = await searched([...jobs("a", 20_000), ...jobs("a/failed", 5_000), ...jobs("b")]);
  assert.equal(found, { names: ["a", "b"], skipped: [], listings: 4, pages: 1 });
});

test("a queue is found if it has only priorities, dates, a schedule, a pause or a concurrency", async () => {
  const found = await searched([
    ...jobs("dated", 1, wallLane(0)),
    dueKey("narrow", "_concurrency"),
    ...jobs("nightly", 1, scheduleLane),
    dueKey("other", "_note"),
    dueKey("paused", "_paused"),
    ...jobs("urgent", 20_000, logLane(5)),
    ...jobs("video"),
  ]);
  const names = ["dated", "narrow", "nightly", "paused", "urgent", "video"];
  assert.equal(found, { names, skipped: [], listings: 3, pages: 1 });
});

test("a large folder is skipped and reported, but its own queue is found", async () => {
  const keys = [...many(20_000, (id) => `user/a${id}`), ...jobs("user"), ...jobs("video")];
  const found = await searched(keys);
  assert.equal([found.names, found.skipped], [["user", "video"], ["user/"]]);
  assert.ok(found.listings < 5);
});

test("the pending calls of objects are skipped without a remark", async () => {
  const alarms = many(2_000, (id) => recordKey({ kind: "show", id, type: "alarm", name: "a" }));
  const found = await searched([...alarms, ...jobs("show")]);
  assert.equal([found.names, found.skipped], [["show"], []]);
});

test("a search of a large folder covers all of it, in pages", async () => {
  const found = await searched(
    [...many(35_000, (id) => `user/${id}`), ...jobs("user/z")],
    ["user/"],
  );
  assert.equal([found.names, found.skipped, found.pages], [["user/z"], [], 2]);
});

test("many queues come in pages, each of them once", async () => {
  const names = many(60, (id) => `inbox/${id}`);
  const found = await searched(names.flatMap((name) => jobs(name)));
  assert.equal([found.names, found.pages], [names, 3]);
});

test("a token for the folders of two queues finds both", async () => {
  const keys = [...jobs("mail", 5_000), ...jobs("secret"), ...jobs("video/failed")];
  const found = await searched(keys, ["mail/", "video/"]);
  assert.equal([found.names, found.skipped], [["mail", "video"], []]);
});

test.run();
