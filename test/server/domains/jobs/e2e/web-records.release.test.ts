/** Ended jobs, their timelines and job groups in the console, in a keyspace with shards and during a hold. */

import type { Locator, Page } from "playwright-core";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { lacksProgram } from "../../../../harness/skipped.ts";
import { Cluster } from "../../../../e2e/cluster.ts";
import { createKeyspaceAt } from "../../../../e2e/keyspaces.ts";
import { scenario, type Scope, shared } from "../../../../e2e/scope.ts";
import { until } from "../../../../e2e/wait.ts";
import { addRefundedOrder, clientAt, tokenWith } from "../../../../e2e/web-data.ts";
import {
  answerDialog,
  browserPath,
  button,
  findingsOf,
  linkIn,
  logInWith,
  openConsole,
  Pages,
  pressDeleteFolder,
  pressInRow,
  search,
  shownValue,
  startBrowser,
  tableRow,
  visit,
} from "../../../../e2e/web-page.ts";

const orderId = "order:41/<b>ä+&#?";
const patienceMs = 30_000;

const region = (page: Page, name: string): Locator =>
  page.getByRole("region", { name, exact: true });

const stateIs = (page: Page, state: string): Promise<void> =>
  page.locator(".facts b").getByText(state, { exact: true }).waitFor();

const names = (page: Page, table: string): Promise<string[]> =>
  region(page, table).locator("tbody td:first-child").allInnerTexts();

const alerts = (page: Page): Locator => page.getByRole("alert").filter({ hasText: /./ });

const addressOf = (queue: string, parameters: Record<string, string> = {}): string =>
  `#queues?${new URLSearchParams({ keyspace: "shop", name: queue, ...parameters }).toString()}`;

async function assertFitsAndIsAccessible(page: Page): Promise<void> {
  const overflows = (): number =>
    [document.documentElement, ...document.querySelectorAll(".frame")].filter(
      (each) => each.scrollWidth > each.clientWidth,
    ).length;
  assert.equal(await findingsOf(page), []);
  for (const width of [390, 940, 1280]) {
    await page.setViewportSize({ width, height: 720 });
    assert.is(await page.evaluate(overflows), 0, `${width} px`);
  }
}

function scenarios(path: string): void {
  const scene = shared(async (scope) => {
    const [cluster, browser] = await Promise.all([
      Cluster.start(scope, { size: 1 }),
      startBrowser(scope, path),
    ]);
    const node = cluster.node(1);
    await createKeyspaceAt(node, { name: "shop", shards: 2, replicas: 1 });
    const kv = clientAt(scope, node, "shop");
    await addRefundedOrder(kv, orderId, "<i>");
    return { cluster, node, kv, pages: await Pages.of(browser) };
  });
  const opened = (scope: Scope, view: string): Promise<Page> =>
    openConsole(scope, scene().pages, { node: scene().node, view });

  async function finishJob(queue: string, value: string, options: { id: string; group?: string }) {
    const jobs = scene().kv.jobs(queue);
    await jobs.add(value, { ...options, keepId: 0 });
    await (await jobs.take({ wait: "10s" }))?.finish();
  }

  scenario("the list of queues leads to the reason for a refund", async (scope) => {
    const page = await opened(scope, "#queues?keyspace=shop");
    await page.getByRole("columnheader", { name: "Finished" }).waitFor();
    await linkIn(page, "{shop}/orders").click();
    await linkIn(page, "Show the finished jobs").click();
    await linkIn(page, orderId).waitFor();
    await visit(page, "#queues?keyspace=shop");
    await linkIn(page, "Show jobs finished in {shop}/orders").click();
    await page.getByText(/^The records take .* of at most 16.8 MB\. The oldest is from /).waitFor();
    await tableRow(page, /Ada.* result refunded group <i>ada /).waitFor();
    await assertFitsAndIsAccessible(page);
    await linkIn(page, orderId).click();
    await stateIs(page, "Finished");
    assert.equal(
      (await names(page, "Timeline")).filter((name) => name !== "Run").join(),
      "Added,charge,pack,<i>delivery,<i>delivery,refund,Finished",
    );
    await tableRow(page, /^Run job failed .*<i>the shop is starting/).waitFor();
    await tableRow(page, /^<i>delivery signal received .*"damaged":"<i>wet box"/).waitFor();
    assert.is(await region(page, "Last error").count(), 0);
    assert.match(await shownValue(page), '"cents": 4150');
    assert.is(await region(page, "Result").innerText(), "refunded");
    const starts = await page
      .locator(".track div")
      .evaluateAll((bars) => bars.map((bar) => Number.parseFloat(bar.style.left)));
    assert.equal([starts[0], starts.at(-1)], [0, 100]);
    assert.equal(
      starts,
      starts.toSorted((a, b) => a - b),
    );
    await assertFitsAndIsAccessible(page);
    await region(page, "Children").getByRole("link").click();
    await linkIn(page, orderId).click();
    await tableRow(page, /^refund step done /).waitFor();
  });

  scenario("a search and a key lead to the jobs with their id", async (scope) => {
    const { node } = scene();
    const [kv, id] = [clientAt(scope, node), "<b>order-7"];
    await kv.put(`orders/${id}`, '{"state":"refunded"}');
    await kv.jobs("<i>mail").add("letter", { id });
    await kv.jobs("orders").add("order", { id });
    await kv.jobs("orders").cancel(id);
    const page = await opened(scope, "#keys");
    await search(page, "Search all keys", id);
    await linkIn(page, `${id} in <i>mail`).click();
    await stateIs(page, "Due");
    await page.goBack();
    await linkIn(page, `orders/${id}`).click();
    await linkIn(page, `${id} in orders`).click();
    await stateIs(page, "Cancelled");

    await Promise.all(Array.from({ length: 25 }, (_, at) => kv.jobs(`bulk${at}`).add("other")));
    await kv.jobs("zoo").add("last", { id });
    await page.goBack();
    await page.getByText("Further queues were not searched").waitFor();
    const found = page.getByRole("link", { name: `${id} in ` });
    assert.equal(await found.allInnerTexts(), [`${id} in orders`, `${id} in <i>mail`]);
    await assertFitsAndIsAccessible(page);
    await button(page, "Search more queues").click();
    await linkIn(page, `${id} in zoo`).waitFor();
    assert.is(await found.count(), 3);
    assert.not.match(await page.locator("main").innerText(), "not searched");
  });

  scenario("a failed child names its parent, also after the end of the parent", async (scope) => {
    const { kv } = scene();
    const [orders, parcels] = [kv.jobs("{air}/orders"), kv.jobs("{air}/parcels")];
    await orders.add("battery", { id: orderId, keepId: 0 });
    const worker = orders.work(async (job) => {
      await job.children("pack", parcels, ["battery"]);
      await job.waitFor("refund", { timeout: "1h" });
    });
    scope.onEnd(() => worker.stop());
    await (await parcels.take({ wait: "10s" }))?.fail("dangerous goods");
    const page = await opened(scope, addressOf(parcels.name, { show: "failed" }));
    await tableRow(page, /child of order:41.* in \{air\}\/orders dangerous goods/).waitFor();
    await assertFitsAndIsAccessible(page);
    await orders.signal(orderId, "refund", {});
    await until("the order ends", patienceMs, async () => !(await orders.get(orderId)));
    await worker.stop();
    await orders.add("a later order", { id: orderId });
    await page.reload();
    await linkIn(page, orderId).click();
    await stateIs(page, "Finished");
    await region(page, "Children").getByRole("link").click();
    await stateIs(page, "Failed");
    await linkIn(page, orderId).click();
    assert.is(await shownValue(page), "battery");
  });

  scenario("after Retry, the page of a plain job says how it has ended", async (scope) => {
    const jobs = scene().kv.jobs("{plain}");
    await jobs.add("letter", { retry: [] });
    await (await jobs.take({ wait: "10s" }))?.fail("no stamp");
    const page = await opened(scope, addressOf(jobs.name, { show: "failed" }));
    await tableRow(page, /letter/)
      .getByRole("link")
      .click();
    await stateIs(page, "Failed");
    await page.getByRole("button", { name: /^Retry job/ }).click();
    await (await jobs.take({ wait: "10s" }))?.finish();
    await stateIs(page, "Finished");
    await tableRow(page, /^Run job failed .*no stamp/).waitFor();
    assert.not.match(await page.locator("main").innerText(), /due again|never added/);
  });

  scenario("a cancelled job shows its open wait, and what its record lacks", async (scope) => {
    const jobs = scene().kv.jobs("{large}");
    const worker = jobs.work(async (job) => {
      if (job.id === "long") await job.step("report", () => "x".repeat(70_000));
      await job.sleep("rest", "1h");
    });
    scope.onEnd(() => worker.stop());
    for (const [id, value] of Object.entries({ wide: "x".repeat(70_000), long: "" })) {
      await jobs.add(value, { id });
      await until("it sleeps", patienceMs, async () => (await jobs.get(id))?.waitsFor);
      await jobs.cancel(id);
    }
    const page = await opened(scope, addressOf(jobs.name, { show: "cancelled" }));
    await tableRow(page, /^wide \(too large for the record\)/).waitFor();
    await linkIn(page, "wide").click();
    await stateIs(page, "Cancelled");
    await page.getByText("The record lacks the value").waitFor();
    await tableRow(page, /^rest sleep open when the job ended /).waitFor();
    assert.is(await page.getByRole("button", { name: /Rerun/ }).count(), 0);
    await page.goBack();
    await search(page, "Go to a job", "long");
    await page.getByText("The record lacks the later steps").waitFor();
  });

  scenario("finished jobs are paged, and filtered by id, group and time", async (scope) => {
    await scene().kv.jobs("{many}").records({ all: true });
    for (let at = 10; at < 40; at++)
      await finishJob("{many}", "", { id: `j${at}`, group: at < 12 ? "<b>&a" : "b" });
    const page = await opened(scope, addressOf("{many}", { show: "finished" }));
    await button(page, "Next page of Jobs").click();
    await linkIn(page, "j10").waitFor();
    const filter = async (label: string, text: string, shown: Locator): Promise<string[]> => {
      const form = await page.locator("form.tools").elementHandle();
      await page.getByLabel(label, { exact: true }).fill(text);
      await button(page, "Filter").click();
      await form?.waitForElementState("hidden");
      await shown.waitFor();
      return names(page, "Jobs");
    };
    const [none, j10] = [page.getByText("No finished job matches."), linkIn(page, "j10")];
    assert.equal(await filter("Group", "<b>&a", j10), ["j11", "j10"]);
    assert.equal(await filter("Id", "j10", j10), ["j10"]);
    assert.equal(await filter("Ended before", "2020-01-02T03:04", none), []);
    assert.is(await page.getByLabel("Ended before").inputValue(), "2020-01-02T03:04");
    await filter("Ended from", "2021-01-02T03:04", alerts(page).getByText("is before"));
    assert.equal(await filter("Ended before", "", j10), ["j10"]);
  });

  scenario("each record of an id has its page, and only the newest is rerun", async (scope) => {
    const jobs = scene().kv.jobs("{again}");
    await jobs.records({ all: true });
    for (const value of ["older", "newer"]) await finishJob(jobs.name, value, { id: "a" });
    const page = await opened(scope, addressOf(jobs.name, { show: "finished" }));
    await pressInRow(page, /older/, "Rerun…");
    await answerDialog(page, "Rerun");
    await alerts(page).getByText("a later job with this id has ended").waitFor();
    assert.is((await jobs.status()).due, 0);
    await tableRow(page, /older/).getByRole("link").click();
    assert.is(await shownValue(page), "older");
    await linkIn(page, "All records with this id").click();
    await tableRow(page, /newer/).getByRole("link").click();
    await stateIs(page, "Finished");
    await button(page, "Rerun… job a").click();
    await answerDialog(page, "Rerun");
    await stateIs(page, "Due");
    await jobs.records({ all: false });
    const job = await jobs.take({ wait: "10s" });
    assert.is(job?.text(), "newer");
    await job?.finish();
    // The earlier records must not pass for the end of this job.
    await page.getByText("This job has finished or was cancelled. It has no record").waitFor();
  });

  scenario("a group is paused, limited and resumed, and its queue is not", async (scope) => {
    const [jobs, name] = [scene().kv.jobs("{hooks}"), "<b>a&b"];
    const group = jobs.group(name);
    const page = await opened(scope, addressOf(jobs.name));
    await linkIn(page, "Groups").click();
    await search(page, "Go to a group", name);
    await button(page, `Pause group ${name}`).click();
    await stateIs(page, "Paused");
    const limit = async (max: string, per: string, said: string): Promise<void> => {
      await page.getByLabel("At most this many jobs").fill(max);
      await page.getByLabel("In this time").fill(per);
      await button(page, "Set limit").click();
      await page.getByText(said).waitFor();
    };
    await limit("", "1m", "enter a whole number");
    await limit("5", "60", "enter a number with a unit");
    await limit("5", "1m", `Limited group ${name} to 5 jobs in 1 min.`);
    await assertFitsAndIsAccessible(page);
    const [own, ofQueue] = [await group.status(), await jobs.status()];
    assert.equal(
      [own.paused, own.limit?.max, ofQueue.paused, ofQueue.limit],
      [true, 5, false, null],
    );
    await jobs.add("ping", { id: "p", group: name });
    await visit(page, addressOf(jobs.name, { job: "p" }));
    await page.getByText("Its group is paused and limited to 5 jobs in 1 min.").waitFor();
    await visit(page, addressOf(jobs.name, { show: "groups" }));
    await tableRow(page, /Paused 5 jobs in 1 min$/)
      .getByRole("link")
      .click();
    await button(page, `Remove limit of group ${name}`).click();
    await page.getByText("Removed the limit").waitFor();
    await button(page, `Resume group ${name}`).click();
    await stateIs(page, "Not paused");
    assert.is((await group.status()).limit, null);
    assert.is((await jobs.take({ wait: "10s" }))?.id, "p");
  });

  scenario("a deleted group is listed by its hash, and is resumed by its name", async (scope) => {
    const [jobs, name] = [scene().kv.jobs("{erased}"), "ada@example.com"];
    await jobs.add("ping", { group: name });
    await jobs.group(name).delete();
    const page = await opened(scope, addressOf(jobs.name, { show: "groups" }));
    const row = tableRow(page, /^Hash \S+ Deleted/);
    await row.waitFor();
    await page.getByText("To resume it, enter the name").waitFor();
    assert.not.match(await page.locator("main").innerText(), name);
    assert.is(await row.getByRole("link").count(), 0);
    await assertFitsAndIsAccessible(page);
    await search(page, "Go to a group", name);
    await stateIs(page, "Deleted");
    await button(page, `Resume group ${name}`).click();
    await answerDialog(page, "Resume");
    await stateIs(page, "Not paused");
    await jobs.add("again", { group: name });
  });

  scenario(
    "Keys neither shows nor deletes the steps of a job, which charges once",
    async (scope) => {
      const { kv } = scene();
      const jobs = kv.jobs("{billing}");
      let charges = 0;
      const worker = jobs.work(async (job) => {
        await job.step("charge", () => ({ charges: ++charges }));
        await Promise.race([job.sleep("rest", "1h"), job.waitFor("go", { timeout: "1h" })]);
      });
      scope.onEnd(() => worker.stop());
      await jobs.add("{}", { id: "b", keepResult: "1h" });
      await until("it sleeps", patienceMs, async () => (await jobs.get("b"))?.waitsFor);
      const keysAt = (prefix: string): string => `#keys?keyspace=shop&prefix=${prefix}`;
      const page = await opened(scope, "");
      for (const folder of ["{billing}/", "{billing}/job/"]) {
        await visit(page, keysAt(folder));
        await page.getByText("There are only jobs here.").waitFor();
        assert.is(await button(page, "Delete folder…").count(), 0);
      }
      await visit(page, `${keysAt("{billing}/")}&show=values`);
      await page.getByText("No JSON object matches.").waitFor();
      await kv.put("{billing}/job/note", "a key of the user");
      await visit(page, keysAt("{billing}/job/"));
      await pressDeleteFolder(page);
      assert.equal(await names(page, "Keys"), ["note"]);
      await page.getByLabel("Type {billing}/job/ to confirm").fill("{billing}/job/");
      await answerDialog(page, "Delete 1 key");
      await page.getByText("Deleted 1 key from {billing}/job/.").waitFor();
      await jobs.signal("b", "go");
      await jobs.result("b");
      assert.is(charges, 1);
    },
  );

  scenario("a job does not show the progress of an earlier job with its id", async (scope) => {
    const jobs = scene().kv.jobs("{films}");
    const end = Promise.withResolvers<void>();
    const worker = jobs.work(async (job) => {
      job.progress({ done: 100, of: 100 });
      await end.promise;
    });
    scope.onEnd(() => worker.stop());
    scope.onEnd(() => end.resolve());
    await jobs.add("first", { id: "f", keepId: 0 });
    const page = await opened(scope, addressOf(jobs.name, { job: "f" }));
    await region(page, "Progress").getByText("100").first().waitFor();
    end.resolve();
    await page.getByText("This job has finished").waitFor();
    await jobs.add("second", { id: "f", delay: "1h" });
    await region(page, "Value").getByText("second").waitFor();
    assert.is(await region(page, "Progress").count(), 0);
  });

  scenario("many queues with only records come in pages, each of them once", async (scope) => {
    const queues = Array.from({ length: 30 }, (_, at) => `inbox/${at + 10}`);
    for (const name of queues) {
      await scene().kv.jobs(name).add("", { id: "a" });
      await scene().kv.jobs(name).cancel("a");
    }
    const page = await opened(scope, "#queues?keyspace=shop&begin=inbox/");
    await linkIn(page, "inbox/10").waitFor();
    const first = await names(page, "Queues");
    await button(page, "Next page of Queues").click();
    await linkIn(page, "inbox/39").waitFor();
    assert.equal([...first, ...(await names(page, "Queues"))], queues);
  });

  scenario("during a hold, the views work without records", async (scope) => {
    const cluster = await Cluster.start(scope, { size: 1, flags: ["--features-of", "2.0.0"] });
    const node = cluster.node(1);
    const jobs = clientAt(scope, node).jobs("mail");
    await jobs.add("letter", { id: "a", group: "g" });
    const page = await openConsole(scope, scene().pages, { node, view: "#queues" });
    await linkIn(page, "1 due in mail").click();
    await linkIn(page, "Finished").click();
    await page.getByText("The nodes keep no records").waitFor();
    await visit(page, "#queues?name=mail&show=groups&group=g");
    await stateIs(page, "Not paused");
    assert.is(await alerts(page).count(), 0);
    await button(page, "Pause group g").click();
    await alerts(page).getByText("queue-parts").waitFor();
    await visit(page, "#queues?name=mail&job=a");
    await stateIs(page, "Due");
    await (await jobs.take({ wait: "10s" }))?.finish();
    await stateIs(page, "Finished");
    await page.getByText("The nodes keep no records").waitFor();
    assert.is(await alerts(page).count(), 0);
  });

  scenario("a token that reads one queue finds its records, and no button", async (scope) => {
    const { cluster, node } = scene();
    cluster.token = await tokenWith(node, { admin: true });
    const page = await opened(scope, "#queues?keyspace=shop");
    const shop = { read: ["{shop}/orders/"] };
    await logInWith(page, await tokenWith(node, { keyspaces: { shop } }));
    await page.getByRole("link", { name: /^Show jobs finished in/ }).click();
    await linkIn(page, orderId).click();
    await stateIs(page, "Finished");
    const changes = page.getByRole("button", { name: /Rerun|Pause|limit/ });
    assert.is(await changes.count(), 0);
    await linkIn(page, "<i>ada").click();
    await stateIs(page, "Not paused");
    assert.equal([await changes.count(), await alerts(page).count()], [0, 0]);
  });
}

const found = browserPath();
if (found === null) {
  test("ended jobs in the console", () => lacksProgram("no Chromium here (Debian: chromium)"));
} else {
  scenarios(found);
}

test.run();
