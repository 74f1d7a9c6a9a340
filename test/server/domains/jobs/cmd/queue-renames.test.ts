/** `--prefix` and `--rename-queue` also change the names that the rows of jobs contain. `test/e2e/transfer-shards.test.ts` runs such jobs. */

import { Buffer } from "node:buffer";
import { test } from "uvu";
import * as assert from "uvu/assert";
import "../../../../../server/app/domains.ts";
import { progressType } from "../../../../../client/wire/job-progress.ts";
import { QueueRenames } from "../../../../../cmd/transfer/queue-renames.ts";

/** Both names of a rename, and the key, begin with the prefix. */
function moved(renames: QueueRenames, key: string, text: string, contentType?: string) {
  const row = renames.row({ key, value: Buffer.from(text), contentType, ttlMs: 1_000 });
  return [row.key, Buffer.from(row.value).toString()];
}

const prefixed = () => new QueueRenames([], "c/");
const renamed = () => new QueueRenames(["c/mail=post", "c/orders=shop"], "c/");

const stateWith = (queue: string, parent: string): string =>
  JSON.stringify({
    attempt: 1,
    keysIfFailed: [`${queue}/lost`],
    parent: { queue: parent, id: "p", link: "secret", at: 0 },
  });

for (const end of ["due/00000000000001-a", "job/a.done", "job/a.parent"]) {
  test(`the state in ${end} follows its queue and the queue of its parent`, () => {
    const [key, state] = [`c/mail/${end}`, stateWith("mail", "orders")];
    assert.equal(moved(prefixed(), key, state), [key, stateWith("c/mail", "c/orders")]);
    assert.equal(moved(renamed(), key, state), [`post/${end}`, stateWith("post", "shop")]);
  });

  test(`a program's own value in ${end} stays unchanged`, () => {
    const own = '{"keysIfFailed": ["mail/a"], "outputs": ["a"], "parent": {"queue": "orders"}}';
    assert.is(moved(renamed(), `c/mail/${end}`, own)[1], own);
  });
}

test("a failed child follows the queue of its former parent", () => {
  const state = (queue: string): string =>
    JSON.stringify({ attempt: 0, formerParent: { queue, id: "p" } });
  const key = "c/mail/failed/due/00000000000001-a";
  assert.is(moved(renamed(), key, state("orders"))[1], state("shop"));
});

const pageWith = (queue: string): string =>
  [
    { name: "é", at: 0, kind: "step", value: '{"queue":"mail","ids":["a"]}', nth: 0 },
    { name: "pack", at: 0, kind: "children", link: "hash", queue, ids: ["a"], nth: 1 },
    { name: "of 1.4.0", at: 0, kind: "children", link: "hash" },
  ]
    .map((record) => `${JSON.stringify(record)}\n`)
    .join("");

test("the steps of a parent follow the queue of its children", () => {
  const [key, page] = ["c/orders/job/p.steps000", pageWith("mail")];
  assert.equal(moved(prefixed(), key, page), [key, pageWith("c/mail")]);
  assert.equal(moved(renamed(), key, page), ["shop/job/p.steps000", pageWith("post")]);
  const own = '{"queue":"mail","ids":["a"]}\nno end';
  assert.is(moved(renamed(), key, own)[1], own);
});

test("the progress of a job follows its queue, and a program's own key stays", () => {
  assert.is(moved(renamed(), "c/mail/progress/a/b", "1", progressType)[0], "post/progress/a/b");
  assert.is(moved(renamed(), "c/mail/progress/a", "1")[0], "c/mail/progress/a");
});

test("only the data of a queue moves, and no key that has such a name", () => {
  const renames = new QueueRenames(["q=r"]);
  const [state, lasting] = ['{"attempt":1,"keepResultMs":5}', { ttlMs: 1_000 }];
  const rows = [
    ["q", "due/00000000000001-7", "mine"],
    ["r", "due/00000000000001-a", state],
    ["q", "due/_limit", "500"],
    ["r", "due/_paused", ""],
    ["q", "failed/job/a", "mine"],
    ["q", "job/7", "mine"],
    ["q", "job/8.done", state],
    ["q", "job/8.result", "mine", lasting],
    ["q", "job/8.steps000", "mine"],
    ["r", "job/a", "value"],
    ["q", "job/b", "mine"],
    ["r", "job/b.done", state, lasting],
    ["r", "job/b.result", "result", lasting],
    ["q", "job/c.result", "mine", lasting],
    ["q", `receipt/${"0".repeat(32)}`, "mine"],
    ["r", `receipt/${"1".repeat(32)}`, '"done"'],
  ] as const;
  assert.equal(
    rows.map(
      ([, end, text, more]) =>
        renames.row({ key: `q/${end}`, value: Buffer.from(text), ...more }).key,
    ),
    rows.map(([queue, end]) => `${queue}/${end}`),
  );
});

test.run();
