/** Retries, Back, and the keys that belong to objects, in the console on a keyspace with shards. */

import type { Page } from "playwright-core";
import { test } from "uvu";
import * as assert from "uvu/assert";
import * as v from "valibot";
import { callWrites } from "../../client/objects/call-rows.ts";
import { deletedFieldsKey } from "../../client/objects/deleted-fields.ts";
import { lacksProgram } from "../harness/skipped.ts";
import { Cluster } from "./cluster.ts";
import { createKeyspaceAt } from "./keyspaces.ts";
import { scenario, type Scope, shared } from "./scope.ts";
import { until } from "./wait.ts";
import { addJobsAndObjects } from "./web-data.ts";
import {
  answerDialog,
  browserPath,
  button,
  findingsOf,
  linkIn,
  openConsole,
  Pages,
  startBrowser,
  tableRow,
  visit,
} from "./web-page.ts";

const contentType = "application/json";
const patienceMs = 30_000;

const names = (page: Page): Promise<string[]> =>
  page.locator("tbody td:first-child").allInnerTexts();

function scenarios(path: string): void {
  const scene = shared(async (scope) => {
    const [cluster, browser] = await Promise.all([
      Cluster.start(scope, { size: 1 }),
      startBrowser(scope, path),
    ]);
    const node = cluster.node(1);
    await createKeyspaceAt(node, { name: "shop", shards: 2, replicas: 1 });
    const kv = await addJobsAndObjects(scope, node, "shop");
    return { node, kv, pages: await Pages.of(browser) };
  });
  const opened = (scope: Scope, view: string): Promise<Page> =>
    openConsole(scope, scene().pages, { node: scene().node, view });

  async function queueWithFailed(name: string, count: number) {
    const jobs = scene().kv.jobs(name);
    const ids = Array.from({ length: count }, (_, at) => `j${at + 10}`);
    for (const id of ids) {
      await jobs.add(id, { id, retry: [] });
      await (await jobs.take({ wait: "10s" }))?.fail("no");
    }
    return jobs;
  }

  scenario("a queue that has only a concurrency is listed", async (scope) => {
    await scene().kv.jobs("{narrow}").concurrency(3);
    const page = await opened(scope, "#queues?keyspace=shop");
    await tableRow(page, /^\{narrow\} .* limited to 3 jobs at a time/).waitFor();
  });

  scenario("Retry runs one failed job again, from its list and from its page", async (scope) => {
    const jobs = await queueWithFailed("{single}", 3);
    const page = await opened(scope, "#queues?keyspace=shop&name={single}&show=failed");
    await button(page, "Retry job j10").click();
    await linkIn(page, "Due 1").waitFor();
    await linkIn(page, "j12").click();
    await button(page, "Retry job j12").click();
    await page.locator(".facts b").getByText("Due").waitFor();
    for (const id of ["j10", "j12"]) {
      const job = await jobs.take({ wait: "10s" });
      assert.equal([job?.id, job?.attempt], [id, 1]);
      await job?.finish();
    }
    assert.is((await jobs.get("j11"))?.state, "failed");
  });

  scenario("Back keeps the page of a queue, and Retry all retries each job once", async (scope) => {
    const jobs = await queueWithFailed("{many}", 40);
    const page = await opened(scope, "#queues?keyspace=shop&name={many}&show=failed");
    await button(page, "Next page of Jobs").click();
    await linkIn(page, "j49").click();
    await page.getByRole("region", { name: "Error" }).waitFor();
    await page.goBack();
    await linkIn(page, "j49").waitFor();
    await button(page, "Previous page of Jobs").click();
    await linkIn(page, "j10").waitFor();

    await button(page, "Retry all… failed jobs").click();
    await page.getByText("The queue has 40 failed jobs now.").waitFor();
    await answerDialog(page, "Cancel");
    assert.is((await jobs.status()).failed, 40);
    // One job fails again between two requests.
    let requests = 0;
    await page.route(/\/retry$/, async (route) => {
      if (++requests === 2) await (await jobs.take({ wait: "10s" }))?.fail("again");
      await route.continue();
    });
    await button(page, "Retry all… failed jobs").click();
    await answerDialog(page, "Retry all");
    await page.getByText("Retried 40 jobs.").waitFor();
    const { due, failed } = await jobs.status();
    assert.equal([due, failed], [39, 1]);
  });

  scenario("Back to Changes shows its rows, and the changes since then", async (scope) => {
    const { kv } = scene();
    const page = await opened(scope, "#changes?keyspace=shop&prefix=lamp/");
    await page.getByText("Waiting for changes.").waitFor();
    await kv.put("lamp/a", "on");
    await linkIn(page, "lamp/a").click();
    await button(page, "Edit").waitFor();
    await kv.put("lamp/b", "on");
    await page.goBack();
    await linkIn(page, "lamp/b").waitFor();
    assert.equal(await page.locator("td a").allInnerTexts(), ["lamp/b", "lamp/a"]);
  });

  scenario("a rejected signal shows its reason and its value", async (scope) => {
    const jobs = scene().kv.jobs("{orders}");
    await jobs.add("", { id: "o" });
    const schema = v.object({ isApproved: v.boolean("<b>no boolean") });
    let isRejected = false;
    const worker = jobs.work(
      async (job) => void (await job.waitFor("approval", { timeout: "1h", schema })),
      { onError: () => void (isRejected = true) },
    );
    scope.onEnd(() => worker.stop());
    await jobs.signal("o", "approval", { isApproved: "<i>yes" });
    await until("the signal is rejected", patienceMs, async () => isRejected);
    const page = await opened(scope, "#queues?keyspace=shop&name={orders}&job=o");
    const row = tableRow(page, /^approval signal rejected .*does not fit the schema/);
    await row.locator("summary").click();
    await row.locator("pre.bad").getByText("<b>no boolean").waitFor();
    await row.getByRole("region", { name: "Result of approval" }).getByText('"<i>yes"').waitFor();
    await tableRow(page, /^approval waitFor until /).waitFor();
  });

  scenario("an object with a failed message and no state is in its kind, once", async (scope) => {
    const { kv } = scene();
    const withState = Array.from({ length: 30 }, (_, at) => `u${at + 10}`).concat("u1", "u2");
    const withoutState = ["a", "u", "u20x", "z"];
    const after = { at: Date.now(), method: "pay", args: [], isFailed: true, error: "no" } as const;
    for (const id of withState) await kv.put(`user/${id}`, "{}", { contentType });
    for (const id of [...withoutState, "u1", "u2", "u11"]) {
      const writes = callWrites(
        { kind: "user", id, type: "message", name: "m" },
        { before: null, after },
      );
      await kv
        .txn()
        .do(...writes)
        .commit();
    }
    const page = await opened(scope, "#objects?keyspace=shop&kind=user");
    await tableRow(page, /^a No state, only calls/).waitFor();
    const first = await names(page);
    await button(page, "Next page of Objects").click();
    await linkIn(page, "z").waitFor();
    const all = [...first, ...(await names(page))];
    assert.equal(all.toSorted(), [...withState, ...withoutState].toSorted());
  });

  scenario("a folder of plain JSON is not listed as a kind", async (scope) => {
    const { kv } = scene();
    await kv.put("cart/ada", '["kv:version",2,{}]', { contentType });
    await kv.put("config/site", "{}", { contentType });
    const page = await opened(scope, "#objects?keyspace=shop");
    await page.getByText("no sign of objects").getByRole("link", { name: "config" }).waitFor();
    assert.equal(await names(page), ["cart", "show", "user"]);
    assert.equal(await findingsOf(page), []);
  });

  scenario("Keys hides the internal keys of objects, and no key of a user", async (scope) => {
    const { kv } = scene();
    await kv.put("account//ada/call-1", '{"request":"f","result":1}', { contentType, ttl: "1h" });
    await kv.put(deletedFieldsKey("account/ada"), "[]", { contentType });
    await kv.put("https//example/call-1", "mine");
    const page = await opened(scope, "#keys?keyspace=shop&prefix=account/");
    await linkIn(page, "ada").waitFor();
    assert.equal(await names(page), ["ada"]);
    for (const prefix of ["account//", "show///"]) {
      await visit(page, `#keys?keyspace=shop&prefix=${prefix}`);
      await linkIn(page, "Show the objects").waitFor();
      assert.equal([await names(page), await button(page, "Delete folder…").count()], [[], 0]);
    }
    await visit(page, "#keys?keyspace=shop&find=call");
    await page.getByText("The result is from").waitFor();
    assert.equal(await names(page), ["https//example/call-1"]);
    await visit(page, "#keys?keyspace=shop&prefix=https/");
    await linkIn(page, "/").click();
    await button(page, "Delete folder…").waitFor();
  });
}

const found = browserPath();
if (found === null) {
  test("retries and objects in the console", () =>
    lacksProgram("no Chromium here (Debian: chromium)"));
} else {
  scenarios(found);
}

test.run();
