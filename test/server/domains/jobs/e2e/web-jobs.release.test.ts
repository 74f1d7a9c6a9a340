/** The view of one job, and the links that lead to it, on three nodes and in a keyspace with shards. */

import type { Locator, Page } from "playwright-core";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { lacksProgram } from "../../../../harness/skipped.ts";
import { Cluster } from "../../../../e2e/cluster.ts";
import { createKeyspaceAt } from "../../../../e2e/keyspaces.ts";
import { scenario, type Scope, shared } from "../../../../e2e/scope.ts";
import { until } from "../../../../e2e/wait.ts";
import {
  addHeldUpGroup,
  addJobsAndObjects,
  addStuckOrder,
  clientAt,
  tokenWith,
} from "../../../../e2e/web-data.ts";
import {
  answerDialog,
  browserPath,
  button,
  cutNetwork,
  findingsOf,
  linkIn,
  logInWith,
  openConsole,
  Pages,
  search,
  shownValue,
  startBrowser,
  tableRow,
  visit,
} from "../../../../e2e/web-page.ts";

const orderId = "order:41/<b>ä+&#?";
const patienceMs = 60_000;

const region = (page: Page, name: string): Locator =>
  page.getByRole("region", { name, exact: true });

const factOf = (page: Page, name: string): Locator =>
  page.locator(".facts > div").filter({ has: page.getByText(name, { exact: true }) });

const stateIs = (page: Page, state: string): Promise<void> =>
  factOf(page, "State").getByText(state).waitFor();

function addressOf(queue: string, parameters: Record<string, string> = {}, keyspace = "shop") {
  return `#queues?${new URLSearchParams({ keyspace, name: queue, ...parameters }).toString()}`;
}

function scenarios(path: string): void {
  const scene = shared(async (scope) => {
    const [cluster, browser] = await Promise.all([Cluster.start(scope), startBrowser(scope, path)]);
    const node = cluster.node(1);
    for (const name of ["shop", "other"]) await createKeyspaceAt(node, { name, shards: 2 });
    const kv = await addJobsAndObjects(scope, node, "shop");
    const { children } = await addStuckOrder(kv, orderId, "<i>");
    return { cluster, node, kv, children, pages: await Pages.of(browser) };
  });
  const opened = (scope: Scope, view: string): Promise<Page> =>
    openConsole(scope, scene().pages, { node: scene().node, view });

  scenario("no link of a failed job or call leads to a key", async (scope) => {
    const page = await opened(scope, addressOf("mail/eu", { show: "failed" }));
    const keyLinks = page.locator('main a[href^="#key"]');
    const link = tableRow(page, /Dan/).getByRole("link");
    const id = await link.innerText();
    assert.is(await keyLinks.count(), 0);
    await link.click();
    await stateIs(page, "Failed");
    assert.is(await keyLinks.count(), 0);
    await button(page, `Delete… job ${id}`).click();
    await answerDialog(page, "Delete");
    await stateIs(page, "Cancelled");
    assert.is((await scene().kv.jobs("mail/eu").status()).failed, 1);
    await page.locator("h1 a").last().click();
    await linkIn(page, "Failed 1").waitFor();

    await visit(page, "#objects?keyspace=shop&kind=show&show=failed");
    await page.locator("summary").click();
    await page.locator("details pre").getByText("out of paper").waitFor();
    assert.is(await keyLinks.count(), 0);
    await linkIn(page, "hamlet").click();
    await page.locator(".calls").getByText("no such payment").waitFor();
    assert.is(await page.locator(".calls a").count(), 0);
  });

  scenario("a failed job shows its causes and its stack, and is retried", async (scope) => {
    const jobs = scene().kv.jobs("{calls}");
    await jobs.add("to Ada", { id: "mail:41", retry: [] });
    const cause = Object.assign(new Error("connect <b>refused"), { code: "ECONNREFUSED" });
    const sendMail = (): never => {
      throw new TypeError("fetch failed", { cause });
    };
    const worker = jobs.work(sendMail, { onError: () => {} });
    await until("it fails", patienceMs, async () => (await jobs.status()).failed === 1);
    await worker.stop();
    const page = await opened(scope, addressOf("{calls}", { show: "failed" }));
    await linkIn(page, "mail:41").click();
    assert.match(
      await region(page, "Error").innerText(),
      /^TypeError: fetch failed\ncaused by Error: connect <b>refused \(ECONNREFUSED\)\nat .*sendMail/,
    );
    await button(page, "Retry job mail:41").click();
    await page.getByRole("status").getByRole("link", { name: "mail:41" }).waitFor();
    await stateIs(page, "Due");
    assert.is((await jobs.get("mail:41"))?.state, "due");
  });

  const nothingDone = (page: Page): Promise<void> =>
    page.getByText(/^Nothing was done, because job s .*has changed meanwhile\.$/).waitFor();
  const askToDelete = (page: Page): Promise<void> =>
    page.getByRole("button", { name: /^Delete… job s/ }).click();

  for (const place of ["list", "own view"]) {
    /** A new queue with the job `s`, and a page that shows the job. */
    const shown = async (scope: Scope, name: string, options: { idUntil?: "taken" } = {}) => {
      const jobs = scene().kv.jobs(`{${name} ${place}}`);
      await jobs.add("old", { id: "s", keepId: 0, ...options });
      const show = name.startsWith("failed") ? "failed" : "due";
      if (show === "failed") await (await jobs.take({ wait: "10s" }))?.fail("no");
      const view = addressOf(jobs.name, place === "list" ? { show } : { job: "s" });
      const stored = async () => {
        const job = await jobs.get("s");
        return job && `${job.state} ${new TextDecoder().decode(job.value)}`;
      };
      return { jobs, stored, page: await opened(scope, view) };
    };

    scenario(
      `${place}: Delete spares a later job with the id, until it is shown`,
      async (scope) => {
        const { jobs, stored, page } = await shown(scope, "later");
        await askToDelete(page);
        await (await jobs.take({ wait: "10s" }))?.finish();
        await jobs.add("new", { id: "s" });
        await answerDialog(page, "Delete");
        await nothingDone(page);
        assert.is(await stored(), "due new");
        await askToDelete(page);
        await answerDialog(page, "Delete");
        await page.getByText("Deleted job s.").waitFor();
        assert.is(await stored(), undefined);
      },
    );

    scenario(`${place}: Delete spares a failed job that was retried`, async (scope) => {
      const { jobs, stored, page } = await shown(scope, "failed once");
      await askToDelete(page);
      await jobs.retryFailed();
      await answerDialog(page, "Delete");
      await nothingDone(page);
      assert.is(await stored(), "due old");
    });

    scenario(`${place}: Delete spares the newer value of a debounced job`, async (scope) => {
      const { jobs, stored, page } = await shown(scope, "debounced", { idUntil: "taken" });
      await askToDelete(page);
      await jobs.add("new", { id: "s", idUntil: "taken" });
      await answerDialog(page, "Delete");
      await nothingDone(page);
      assert.is(await stored(), "due new");
    });

    for (const action of ["Delete", "Retry"]) {
      scenario(`${place}: a resent ${action} spares a later failed job`, async (scope) => {
        const { jobs, stored, page } = await shown(scope, `failed ${action}`);
        await button(page, "Retry job s").waitFor();
        const restore = await cutNetwork(scope, page);
        if (action === "Retry") await button(page, "Retry job s").click();
        else await askToDelete(page).then(() => answerDialog(page, "Delete"));
        await page.getByText("The page sends it again.").waitFor();
        await jobs.cancel("s");
        await jobs.add("new", { id: "s" });
        await (await jobs.take({ wait: "10s" }))?.fail("no");
        await restore();
        await nothingDone(page);
        assert.is(await stored(), "failed new");
      });
    }
  }

  scenario("a job with any id is found, and shows its progress", async (scope) => {
    const { kv } = scene();
    const page = await opened(scope, "#queues");
    for (const id of ["a/b/../c", "..", "%2F+ &job=x#", "{x}<i>😀", "_x", "é".repeat(128)]) {
      await kv.jobs("odd/ids").add(`of ${id}`, { id });
      await kv.put(`odd/ids/progress/${id}`, '"half"', { ttl: "1h" });
      await visit(page, addressOf("odd/ids"));
      await linkIn(page, id).click();
      assert.is(await shownValue(page), `of ${id}`);
      assert.is(await region(page, "Progress").innerText(), '"half"');
    }
    await page.locator("h1 a").last().click();
    await search(page, "Go to a job", "a/b/../c");
    assert.is(await shownValue(page), "of a/b/../c");
  });

  scenario("the view follows a job from its start to its result", async (scope) => {
    const { kv } = scene();
    const [jobs, key] = [kv.jobs("{video}"), "{video}/progress/film:1"];
    const page = await opened(scope, addressOf("{video}", { job: "film:1" }));
    await page.getByText("This job has ended, or was never added.").waitFor();
    await jobs.pause();
    await jobs.add("raw", { id: "film:1", keepResult: "1h" });
    await page.getByText("Its queue is paused.").waitFor();
    assert.is(await region(page, "Progress").count(), 0);
    await jobs.resume();
    const job = await jobs.take({ wait: "10s" });
    await stateIs(page, "Taken");
    assert.is(await page.getByRole("button", { name: /Delete/ }).count(), 0);
    await region(page, "Value").focus();
    for (const done of [3, 7]) {
      await kv.put(key, JSON.stringify({ done, of: 10 }), { ttl: "1h" });
      await region(page, "Progress").getByText(String(done)).waitFor();
    }
    assert.is(await page.evaluate(() => document.activeElement?.ariaLabel), "Value");
    await kv.delete(key);
    await region(page, "Progress").waitFor({ state: "detached" });
    await job?.finish({ result: "encoded" });
    await stateIs(page, "Finished");
    assert.is(await region(page, "Result").innerText(), "encoded");
    assert.is(await shownValue(page), "raw");
  });

  scenario("each job of one id has its own view", async (scope) => {
    const jobs = scene().kv.jobs("{sync}");
    for (const value of ["older", "newer"]) {
      await jobs.add(value, { id: "sync", idUntil: "ended" });
      await (await jobs.take({ wait: "10s" }))?.fail("no");
    }
    const page = await opened(scope, addressOf("{sync}", { show: "failed" }));
    await tableRow(page, /older/).getByRole("link").click();
    assert.is(await shownValue(page), "older");
  });

  scenario("steps show their whole results, and the error of each try", async (scope) => {
    const page = await opened(scope, addressOf("{shop}/orders", { show: "later" }));
    await tableRow(page, / waits for .*<i>approval.* since /).waitFor();
    await linkIn(page, orderId).click();
    await stateIs(page, "Suspended");
    await page.getByText(/^It waits for .*<i>approval.* since /).waitFor();
    await tableRow(page, /^<i>approval waitFor until /).waitFor();
    await tableRow(page, /^<i>charge step done in try 2 /)
      .locator("summary")
      .click();
    await region(page, "Result of <i>charge").getByText('"<i>R-77"').waitFor();
    await page.getByText("Error: the bank is busy").waitFor();
    const failed = tableRow(page, /^notify step failed once /);
    await failed.locator("summary").click();
    assert.match(
      await failed.locator("pre").innerText(),
      /^TypeError: fetch failed\n +at notify [^]*\ncaused by Error: connect ECONNREFUSED\n +at /,
    );
    for (const width of [1280, 390]) {
      await page.setViewportSize({ width, height: 720 });
      assert.equal(await findingsOf(page), []);
      const overflows = (): number =>
        [document.documentElement, ...document.querySelectorAll(".frame")].filter(
          (each) => each.scrollWidth > each.clientWidth,
        ).length;
      assert.is(await page.evaluate(overflows), 0, `${width} px`);
    }
  });

  scenario("a parent and its open child link to each other", async (scope) => {
    const { tea, cups, pot } = scene().children;
    const page = await opened(scope, addressOf("{shop}/orders", { job: orderId }));
    await tableRow(page, /pack \[0\] finished box of tea/).waitFor();
    const links = region(page, "Children").getByRole("link");
    assert.equal(await links.allInnerTexts(), [pot, cups, tea]);
    await linkIn(page, cups).click();
    await region(page, "Error").getByText("out of cups").waitFor();
    await page.goBack();
    await linkIn(page, pot).click();
    assert.is(await shownValue(page), "pot");
    await factOf(page, "Parent").getByRole("link", { name: orderId }).click();
    await stateIs(page, "Suspended");
  });

  scenario("a child does not link to a later job with the id of its parent", async (scope) => {
    const kv = clientAt(scope, scene().node, "other");
    const { pot } = (await addStuckOrder(kv, "order-1")).children;
    const page = await opened(scope, addressOf("{shop}/parcels", { job: pot }, "other"));
    await linkIn(page, "order-1").waitFor();
    await kv.jobs("{shop}/orders").cancel("order-1", { children: false });
    assert.ok((await kv.jobs("{shop}/orders").add("new", { id: "order-1" })).added);
    await page.reload();
    await page.getByText("a job in {shop}/orders that has ended or cannot be read").waitFor();
  });

  scenario("a group that is held up links to its job, behind 2,500 others", async (scope) => {
    const { kv } = scene();
    const jobs = kv.jobs("{hooks}");
    await addHeldUpGroup(kv, jobs.name, { group: "<b>7", holder: "hook:7" });
    await addHeldUpGroup(kv, jobs.name, { group: "eight", holder: "hook:8" });
    await Promise.all(Array.from({ length: 2_500 }, () => jobs.add("", { delay: "30m" })));
    const page = await opened(scope, "#queues?keyspace=shop");
    await linkIn(page, "4 jobs waiting in groups").click();
    await tableRow(page, /^hook:7 <b>7 ping Due in .* 503 Service Unavailable 1 2$/).waitFor();
    await linkIn(page, "hook:8").waitFor();
    await linkIn(page, "Due 4").click();
    await tableRow(page, /^hook:7 third ping group <b>7/)
      .getByRole("link", { name: "waits for earlier jobs" })
      .click();
    await linkIn(page, "hook:7").waitFor();
    assert.is(await linkIn(page, "hook:8").count(), 0);
    await visit(page, addressOf(jobs.name, { job: "hook:7 third" }));
    await linkIn(page, "hook:7").click();
    await region(page, "Last error").getByText("503").waitFor();
    await page.getByText("It holds up 2 jobs of its group.").waitFor();
    await button(page, "Delete… job hook:7").click();
    await answerDialog(page, "Delete");
    await page.getByText("Deleted job hook:7.").waitFor();
    await page.goBack();
    await page.getByText("No job holds up the group <b>7.").waitFor();
    const next = await jobs.take({ wait: "10s" });
    await tableRow(page, /^hook:7 second <b>7 ping Lease ends /).waitFor();
    await next?.finish();
    await page
      .getByRole("heading", { name: "Waits for earlier jobs" })
      .waitFor({ state: "hidden" });
  });

  scenario("a value of 1 MiB, a result of 200 kB and 120 steps are shown whole", async (scope) => {
    const jobs = scene().kv.jobs("{large}");
    const value = JSON.stringify(Array.from({ length: 20_000 }, () => ({ name: "n".repeat(38) })));
    await jobs.add(value, { id: "large" });
    const worker = jobs.work(async (job) => {
      for (let at = 0; at < 120; at++) await job.step(`part ${at}`, () => at);
      await job.step("report", () => `${"line ".repeat(40_000)}the last line`);
      await job.sleep("rest", "1h");
    });
    await until("it sleeps", patienceMs, async () => (await jobs.get("large"))?.waitsFor);
    await worker.stop();
    const page = await opened(scope, addressOf(jobs.name, { job: "large" }));
    await tableRow(page, /^part 0 step done /).waitFor();
    await button(page, "Newest first").click();
    await tableRow(page, /^report step/)
      .locator("summary")
      .click();
    await button(page, "Show all 200 kB").click();
    assert.ok((await region(page, "Result of report").textContent())?.endsWith('last line"'));
    for (let turns = 0; turns < 4; turns++) await button(page, "Next page of Timeline").click();
    await tableRow(page, /^part 0 step done /).waitFor();
    await button(page, "Show all 1 MB").click();
    const shown = await page.locator("pre.JSON").textContent();
    assert.ok(shown?.replaceAll(/\s/g, "") === value, "the value is whole");
  });

  scenario("a token for one queue sees its job, and no link that it cannot open", async (scope) => {
    const { cluster, node, kv, children } = scene();
    await kv.put(`{shop}/orders/progress/${orderId}`, "2");
    cluster.token = await tokenWith(node, { admin: true });
    const openedWith = async (prefix: string, view: string): Promise<Page> => {
      const page = await opened(scope, view);
      await logInWith(page, await tokenWith(node, { keyspaces: { shop: { read: [prefix] } } }));
      await region(page, "Value").waitFor();
      assert.is(await page.getByRole("button", { name: /Retry|Delete/ }).count(), 0);
      assert.is(await page.getByRole("alert").filter({ hasText: /./ }).count(), 0);
      return page;
    };
    const parent = await openedWith("{shop}/orders/", addressOf("{shop}/orders", { job: orderId }));
    assert.is(await region(parent, "Progress").innerText(), "2");
    await region(parent, "Children").getByText(children.pot).waitFor();
    assert.is(await region(parent, "Children").getByRole("link").count(), 0);
    const child = await openedWith(
      "{shop}/parcels/",
      addressOf("{shop}/parcels", { job: children.pot }),
    );
    assert.match(await factOf(child, "Parent").innerText(), "cannot be read");
    const failed = await openedWith(
      "{shop}/parcels/failed/",
      addressOf("{shop}/parcels/failed", { job: children.cups }),
    );
    await region(failed, "Last error").getByText("out of cups").waitFor();
  });
}

const found = browserPath();
if (found === null) {
  test("jobs in the console", () => lacksProgram("no Chromium here (Debian: chromium)"));
} else {
  scenarios(found);
}

test.run();
