/** Queues and objects in the console if something is unusual: repeated clicks, lost answers, odd names, outages, narrow tokens. */

import type { Page } from "playwright-core";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { callWrites, tombstone } from "../../client/objects/call-rows.ts";
import { shardOfKey } from "../../client/wire/shard-key.ts";
import { lacksProgram } from "../harness/skipped.ts";
import { Cluster } from "./cluster.ts";
import { createKeyspaceAt } from "./keyspaces.ts";
import { scenario, type Scope, shared } from "./scope.ts";
import { addFailedJob, addJobsAndObjects, clientAt, tokenWith } from "./web-data.ts";
import {
  answerDialog,
  browserPath,
  linkIn,
  logInWith,
  openConsole,
  Pages,
  pressInRow,
  tableRow,
  startBrowser,
  visit,
} from "./web-page.ts";

const contentType = "application/json";
const firstCells = (page: Page) => page.locator("tbody td:first-child").allTextContents();
const alerts = (page: Page) => page.getByRole("alert").filter({ hasText: /./ });
const deleteButton = (page: Page) => page.getByRole("button", { name: "Delete object…" });

async function deleteShownObject(page: Page, id: string): Promise<void> {
  await deleteButton(page).click();
  await page.getByRole("dialog").getByRole("textbox").fill(id);
  await answerDialog(page, "Delete");
}

function scenarios(path: string): void {
  const scene = shared(async (scope) => {
    const cluster = await Cluster.start(scope, { size: 1 });
    const node = cluster.node(1);
    await createKeyspaceAt(node, { name: "shop", shards: 3, replicas: 1 });
    await createKeyspaceAt(node, { name: "deep", shards: 3, shardDepth: 3, replicas: 1 });
    const browser = await startBrowser(scope, path);
    return { cluster, node, kv: clientAt(scope, node), browser, pages: await Pages.of(browser) };
  });
  const opened = (scope: Scope, view: string): Promise<Page> =>
    openConsole(scope, scene().pages, { node: scene().node, view });

  scenario(
    "a double click retries one job, although the next moves to its place",
    async (scope) => {
      const { kv } = scene();
      for (const value of ["one", "two", "three", "four"]) await addFailedJob(kv, "click", value);
      const page = await opened(scope, "#queues?name=click&show=failed");
      // The note of the first result moves the table.
      await pressInRow(page, / one /, "Retry");
      await page.getByText("Retried job").waitFor();
      await pressInRow(page, / two /, "Retry");
      await tableRow(page, / two /).waitFor({ state: "detached" });
      await page.mouse.down({ clickCount: 2 });
      await page.mouse.up({ clickCount: 2 });
      await pressInRow(page, / four /, "Retry");
      await tableRow(page, / four /).waitFor({ state: "detached" });
      assert.is((await kv.jobs("click").count()).due, 3);
    },
  );

  scenario("of two tabs that retry a job of 1 MiB, one does it", async (scope) => {
    const { kv } = scene();
    await addFailedJob(kv, "tabs", "\u0001".repeat(1 << 20));
    const [slow, fast] = [
      await opened(scope, "#queues?name=tabs&show=failed"),
      await opened(scope, "#queues?name=tabs&show=failed"),
    ];
    const [arrived, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    const hold = async (route: { continue(): Promise<void> }): Promise<void> => {
      arrived.resolve();
      await released.promise;
      await route.continue();
    };
    await slow.route("**/v1/jobs/tabs/retry", hold, { times: 1 });
    await pressInRow(slow, /01 01/, "Retry");
    await arrived.promise;
    await pressInRow(fast, /01 01/, "Retry");
    await fast.getByText("Retried job").waitFor();
    released.resolve();
    await slow.getByText("Nothing was done").waitFor();
    assert.equal(await kv.jobs("tabs").count(), { due: 1, later: 0 });
  });

  scenario("after a lost answer, an outage does not count as the result", async (scope) => {
    const { kv } = scene();
    await addFailedJob(kv, "lost", "letter");
    const page = await opened(scope, "#queues?name=lost&show=failed");
    scope.onEnd(() => page.unrouteAll());
    const json = { code: "no_leader", detail: "there is no leader", outcome: "not_applied" };
    let tries = 0;
    await page.route("**/v1/jobs/lost/retry", async (route) => {
      if (++tries === 2) return route.fulfill({ status: 503, json });
      const response = await route.fetch();
      return tries === 1 ? route.abort() : route.fulfill({ response });
    });
    await pressInRow(page, / letter /, "Retry");
    const result = page.getByText(/Retried job|no leader|Nothing was done/);
    assert.match(await result.innerText(), "Retried job");
    assert.equal(await kv.jobs("lost").count(), { due: 1, later: 0 });
  });

  scenario("a failed job that a program has taken cannot be retried", async (scope) => {
    const { kv } = scene();
    await addFailedJob(kv, "busy", "letter");
    const job = await kv.jobs("busy/failed").take({ ttl: "10m" });
    scope.onEnd(() => job?.finish());
    const page = await opened(scope, "#queues?name=busy&show=failed");
    await pressInRow(page, / letter /, "Retry");
    await page.getByText("Nothing was done").waitFor();
    assert.equal(await kv.jobs("busy").count(), { due: 0, later: 0 });
  });

  scenario(
    "queues with odd names are found, and their jobs are retried and deleted",
    async (scope) => {
      const { kv } = scene();
      const names = ["odd #?&=%2F+ <i>😀{", "odd/", "odd//b", "odd/a/b"];
      for (const name of names) await addFailedJob(kv, name, "");
      const page = await opened(scope, "#queues?begin=odd");
      for (const name of names) {
        await linkIn(page, `1 failed in ${name}`).click();
        await pressInRow(page, /\(empty\)/, "Retry");
        await linkIn(page, "Due 1").click();
        await page.getByRole("columnheader", { name: "Due" }).waitFor();
        await pressInRow(page, /\(empty\)/, "Delete…");
        await answerDialog(page, "Delete");
        await page.getByText("No job is due.").waitFor();
        await linkIn(page, "Queues").first().click();
      }
      assert.is(await kv.count({ prefix: "odd" }), 0);
    },
  );

  scenario("on shards, a queue whose second segment is `failed` is listed", async (scope) => {
    const shop = clientAt(scope, scene().node, "shop");
    for (const name of ["mail/eu", "payments/failed"]) await shop.jobs(name).add("a");
    const page = await opened(scope, "#queues?keyspace=shop");
    await linkIn(page, "mail/eu").waitFor();
    assert.equal(await firstCells(page), ["mail/eu", "payments/failed"]);
  });

  scenario("the queue of Deno KV is a queue, and no kind of objects", async (scope) => {
    const { kv } = scene();
    await kv.jobs("deno/").add(Uint8Array.of(10, 1, 255));
    await kv.put("cart//ada/result", '{"request":"f"}', { contentType });
    await kv.put("cart/ada", "{}", { contentType });
    const page = await opened(scope, "#queues");
    await linkIn(page, "1 due in deno/").waitFor();
    await linkIn(page, "Objects").click();
    await linkIn(page, "cart").waitFor();
    assert.equal(await firstCells(page), ["cart"]);
  });

  scenario(
    "objects with odd ids are opened and deleted, and their neighbours stay",
    async (scope) => {
      const { kv } = scene();
      const ids = ["#a?b&id=c", "%2F+ %", "..", "<img src=x>", "}{😀"];
      for (const id of ids) {
        const place = { kind: "thing", id, type: "alarm", name: id } as const;
        const after = { at: Date.now() + 3_600_000, method: "ring", args: [id] };
        const puts = [id, `${id}/row`].map(
          (end) => ({ op: "put", key: `thing/${end}`, value: "{}", contentType }) as const,
        );
        await kv
          .txn()
          .do(...puts, ...callWrites(place, { before: null, after }))
          .commit();
      }
      const page = await opened(scope, "#objects?kind=thing");
      for (const [at, id] of ids.entries()) {
        await linkIn(page, id).click();
        await page.getByText(`ring(${JSON.stringify(id)})`).waitFor();
        await deleteShownObject(page, id);
        await page.getByText(`Deleted thing/${id}.`).waitFor();
        assert.is(await kv.count({ prefix: "thing/" }), 4 * (ids.length - at - 1), id);
        await page.goBack();
      }
    },
  );

  scenario("a key without a JSON object cannot be deleted as an object", async (scope) => {
    await scene().kv.put("notes/2026", "a title");
    const page = await opened(scope, "#objects?kind=notes&id=2026");
    await page.getByText("a title").waitFor();
    await page.getByText("This key has no JSON object").waitFor();
    assert.is(await deleteButton(page).count(), 0);
  });

  scenario(
    "the question before a deletion counts the keys and jobs in the folder",
    async (scope) => {
      const { kv } = scene();
      await kv.put("mail/us", '{"paused":false}', { contentType });
      await kv.put("mail/us/note", "");
      await kv.jobs("mail/us").add("a");
      const page = await opened(scope, "#objects?kind=mail&id=us");
      await deleteButton(page).click();
      assert.match(
        await page.getByRole("dialog").innerText(),
        "1 key below mail/us/ are deleted, and so are the queues there",
      );
    },
  );

  scenario("a key whose folder is on several shards is not deleted as an object", async (scope) => {
    const deep = clientAt(scope, scene().node, "deep");
    await deep.put("shop/cart", '{"open":true}', { contentType });
    const page = await opened(scope, "#objects?keyspace=deep&kind=shop&id=cart");
    await deleteButton(page).click();
    const answer = page.getByRole("dialog").or(alerts(page));
    assert.match(await answer.innerText(), "is not an object");
  });

  scenario("a deletion that was interrupted can be finished", async (scope) => {
    const { kv } = scene();
    await kv.put("show/half", tombstone, { contentType });
    await kv.put("show/half/row", "1");
    const page = await opened(scope, "#objects?kind=show&id=half");
    await page.getByText("This object is deleted.").waitFor();
    await page.getByRole("button", { name: "Finish" }).click();
    await page.getByText("This object has no stored state.").waitFor();
    assert.is(await kv.count({ prefix: "show/half" }), 0);
  });

  scenario("a value that could not be read appears when the node answers again", async (scope) => {
    await scene().kv.put("late/one", '{"is":"letter"}', { contentType });
    const page = await opened(scope, "#tokens");
    await page.route(/start=late\/one&end/, (route) => route.abort());
    await visit(page, "#objects?kind=late");
    await tableRow(page, /not read/).waitFor();
    await page.unrouteAll();
    await tableRow(page, /"letter"/).waitFor();
  });

  scenario("after one slow answer, as in an election, a list still follows", async (scope) => {
    const { browser, kv, node } = scene();
    const queue = kv.jobs("slow");
    await queue.add("first");
    // A fake clock applies to all pages of a context, so this page has its own context.
    const page = await openConsole(scope, await Pages.of(browser), { node, view: "#tokens" });
    scope.onEnd(() => page.unrouteAll({ behavior: "ignoreErrors" }));
    await page.clock.pauseAt(Date.now() + 3_600_000);
    let requests = 0;
    await page.route("**/v1/jobs/slow/status", async (route) => {
      if (++requests === 1) await page.clock.runFor(2_000);
      await route.continue();
    });
    await visit(page, "#queues?name=slow");
    await linkIn(page, "Due 1").waitFor();
    // The pause begins only when the jobs have arrived too.
    await tableRow(page, /first/).waitFor();
    await queue.add("second");
    // The usual pause is 2 s. If the page took the slow response for a long list, it would pause for 40 s.
    await page.clock.runFor(2_500);
    await linkIn(page, "Due 2").waitFor();
  });

  scenario("if a shard is down, objects and queues of the others are shown", async (scope) => {
    const cluster = await Cluster.start(scope);
    const node = cluster.node(1);
    await createKeyspaceAt(node, { name: "shop", shards: 3, replicas: 1 });
    const kv = clientAt(scope, node, "shop");
    const ids = [0, 1, 2].map(
      (shard) =>
        [..."abcdefghijklmnop"].find(
          (id) => shardOfKey(`show/${id}`, { shards: 3, depth: 2 }) === shard,
        ) ?? "",
    );
    for (const id of ids) {
      await kv.put(`show/${id}`, '{"sold":1}', { contentType });
      await kv.jobs(`show/${id}`).add("letter");
    }
    await cluster.node(3).kill();
    const outcomeOf = async (view: string, text: string): Promise<string> => {
      const page = await openConsole(scope, scene().pages, { node, view });
      await page.getByText(text).or(alerts(page)).first().waitFor();
      return (await alerts(page).count()) === 0 ? "shown" : "error";
    };
    await cluster.leader();
    const outcomes = await Promise.all([
      ...ids.map((id) => outcomeOf(`#objects?keyspace=shop&kind=show&id=${id}`, '"sold": 1')),
      ...ids.map((id) => outcomeOf(`#queues?keyspace=shop&name=show/${id}`, "letter")),
      outcomeOf("#queues?keyspace=shop", "There are no queues"),
      outcomeOf("#objects?keyspace=shop", "There are no objects"),
    ]);
    assert.equal(outcomes.slice(0, 3).toSorted(), ["error", "shown", "shown"]);
    assert.equal(outcomes.slice(3), [...outcomes.slice(0, 3), "error", "error"]);
  });

  scenario("100,000 alarms are counted, and one page of them is shown", async (scope) => {
    const { kv } = scene();
    const after = { at: Date.now() + 3_600_000, method: "ring", args: [] };
    const alarm = (at: number) =>
      callWrites(
        { kind: "clock", id: `c${at}`, type: "alarm", name: "a" },
        { before: null, after, delayMs: 3_600_000 },
      );
    const add = (first: number) =>
      kv
        .txn()
        .do(...Array.from({ length: 40 }, (_, at) => alarm(first + at)).flat())
        .commit();
    for (let first = 0; first < 100_000; first += 2_000)
      await Promise.all(Array.from({ length: 50 }, (_, at) => add(first + 40 * at)));
    const page = await opened(scope, "#objects");
    await linkIn(page, "100,000 waiting in clock").click();
    await tableRow(page, /^c0 alarm a ring/).waitFor();
    assert.is((await firstCells(page)).length, 25);
  });

  scenario("tokens for failed jobs alone, and for one object, see no error", async (scope) => {
    const { cluster, node, pages } = scene();
    await addJobsAndObjects(scope, node);
    cluster.token = await tokenWith(node, { admin: true });
    const page = await openConsole(scope, pages, { node, view: "#queues" });
    await logInWith(page, await tokenWith(node, { write: ["mail/eu/failed/", "show/hamlet"] }));
    await linkIn(page, "2 due in mail/eu/failed").waitFor();
    await visit(page, "#objects?kind=show&id=hamlet");
    await tableRow(page, /^A10 /).waitFor();
    await page.getByText("To see alarms and messages").or(alerts(page)).first().waitFor();
    assert.equal(await alerts(page).allInnerTexts(), []);
  });
}

const found = browserPath();
if (found === null) {
  test("mishaps in the console", () => lacksProgram("no Chromium here (Debian: chromium)"));
} else {
  scenarios(found);
}

test.run();
