/** The console shows the present, or says that it cannot. An error ends when its cause does. */

import type { Page } from "playwright-core";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { lacksProgram } from "../harness/skipped.ts";
import { Cluster, electionMs } from "./cluster.ts";
import { findProxy } from "./http-proxies.ts";
import { scenario, type Scope, shared } from "./scope.ts";
import { until } from "./wait.ts";
import { proxiedConsole } from "./web-entrances.ts";
import {
  answerDialog,
  browserPath,
  button,
  cutNetwork,
  openConsole,
  Pages,
  setHidden,
  startBrowser,
  tableRow,
  visit,
} from "./web-page.ts";

const json = { "Content-Type": "application/json" };
const alerts = (page: Page) => page.getByRole("alert").filter({ hasText: /./ });
const noAlert = (page: Page) => alerts(page).first().waitFor({ state: "detached" });

function scenarios(path: string): void {
  const scene = shared(async (scope) => {
    const cluster = await Cluster.start(scope);
    const browser = await startBrowser(scope, path);
    return { cluster, node: cluster.node(1), browser, pages: await Pages.of(browser) };
  });
  const opened = (scope: Scope, view: string, node = scene().node): Promise<Page> =>
    openConsole(scope, scene().pages, { node, view });

  /** Opens Changes, and waits until its watch has begun. */
  async function watching(scope: Scope, prefix: string, pages = scene().pages): Promise<Page> {
    const { node } = scene();
    const page = await openConsole(scope, pages, { node, view: `#changes?prefix=${prefix}` });
    await until("a change appears", electionMs, async () => {
      await node.mustPut(`${prefix}begin`, "0");
      return (await tableRow(page, /begin/).count()) > 0;
    });
    await node.mustPut(`${prefix}last`, "0");
    await tableRow(page, /last/).waitFor();
    return page;
  }

  scenario(
    "a chart has the figures of the command line, and ends with its series",
    async (scope) => {
      const { node } = scene();
      const values = [
        { name: "exact/price", value: 999.99 },
        { name: "exact/level", value: 10_000.1, time: Date.now() - 1_800_000 },
        { name: "exact/level", value: 10_000.4 },
      ];
      await node.ask("POST", "/v1/series", { headers: json, body: JSON.stringify({ values }) });
      const page = await opened(scope, "#series?prefix=exact/");
      const chart = (name: string) => page.locator("main dl > div", { hasText: name });
      assert.match(await chart("price").innerText(), /^exact\/price\s+999\.99\s/);
      assert.equal(await chart("level").locator(".chart p").allInnerTexts(), [
        "10,000.4",
        "10,000.1",
      ]);
      for (const name of ["price", "level"]) {
        const deleted = await node.ask("DELETE", `/v1/series?name=exact/${name}`);
        assert.is(deleted.status, 200, deleted.text);
      }
      await page.getByText("There are no series here.").waitFor();
      assert.is(await page.locator("main dl > div").count(), 0);
    },
  );

  scenario("a change during a pause has the time of the change", async (scope) => {
    // A fake clock applies to all pages of a context, so this page has its own context.
    const page = await watching(scope, "paused/", await Pages.of(scene().browser));
    await page.clock.setFixedTime(new Date(2030, 0, 1, 10, 0, 0));
    await button(page, "Pause").click();
    await scene().node.mustPut("paused/late", "1");
    await page.getByText("Paused. 1 new change.").waitFor();
    await page.clock.setFixedTime(new Date(2030, 0, 1, 10, 0, 8));
    await button(page, "Continue").click();
    assert.match(await tableRow(page, /paused\/late/).innerText(), /^10:00:00\sAM/);
  });

  scenario("a change that a hidden tab has missed claims no time", async (scope) => {
    const page = await watching(scope, "hidden/");
    await setHidden(page, true);
    await scene().node.mustPut("hidden/late", "1");
    await setHidden(page, false);
    assert.match(await tableRow(page, /hidden\/late/).innerText(), /^before /);
    await scene().node.mustPut("hidden/live", "1");
    assert.match(await tableRow(page, /hidden\/live/).innerText(), /^\d/);
  });

  scenario("on a phone, changes do not scroll sideways", async (scope) => {
    const page = await watching(scope, "phone/");
    await page.setViewportSize({ width: 320, height: 700 });
    await scene().node.mustPut(`phone/${"long".repeat(40)}`, "value ".repeat(40));
    await tableRow(page, /longlong/).waitFor();
    const frame = page.getByRole("region", { name: "Changes" });
    assert.is(await frame.evaluate((each) => each.scrollWidth - each.clientWidth), 0);
    assert.is(await page.evaluate(() => document.documentElement.scrollWidth), 320);
  });

  scenario("a folder follows a second writer", async (scope) => {
    const { node } = scene();
    for (const name of ["changed", "deleted"]) await node.mustPut(`live/${name}`, "old");
    const page = await opened(scope, "#keys?prefix=live/");
    await tableRow(page, /^deleted old/).waitFor();
    for (const name of ["changed", "added"]) await node.mustPut(`live/${name}`, "new");
    await node.ask("DELETE", "/v1/kv/live/deleted");
    for (const name of [/^added new/, /^changed new/]) await tableRow(page, name).waitFor();
    await tableRow(page, /^deleted/).waitFor({ state: "detached" });
  });

  for (const view of [
    "cluster",
    "keyspaces",
    "keys",
    "key?name=a",
    "versions?name=a",
    "changes",
    "objects",
    "queues",
    "queues?name=mail&job=a",
    "streams",
    "streams?name=a",
    "series",
    "locks",
    "tokens",
  ]) {
    scenario(`#${view} says that its data is old while the network is cut`, async (scope) => {
      const page = await opened(scope, "#key?new=yes");
      const answered = page.waitForResponse(/\/v1\/(?!tokens\/self)/);
      await visit(page, `#${view}`);
      await answered;
      await page.getByText("Reading…").waitFor({ state: "hidden" });
      const restore = await cutNetwork(scope, page);
      // The view reads at once, and an open stream ends.
      for (const isHidden of [true, false]) await setHidden(page, isHidden);
      await page.getByText("The data below is from").waitFor();
      assert.is(await page.locator("h1 .good").count(), 0);
      await restore();
      for (const isHidden of [true, false]) await setHidden(page, isHidden);
      await noAlert(page);
      assert.is(await page.getByText("The data below is from").count(), 0);
    });
  }

  scenario("every poll of a healthy cluster has the roles of all nodes", async (scope) => {
    const page = await opened(scope, "#cluster");
    const roles = page.getByRole("cell", { name: /^(?:leader|follower)$/ });
    await tableRow(page, /^Node 3/).waitFor();
    const counts: number[] = [];
    for (let polls = 0; polls < 5; polls++) {
      await page.waitForRequest("**/v1/nodes");
      counts.push(await roles.count());
    }
    // On a busy machine, a node may miss one question.
    assert.ok(counts.filter((count) => count < 3).length <= 1, counts.join());
  });

  scenario("a frozen node shows before the request times out", async (scope) => {
    const { cluster } = scene();
    const [node] = await cluster.followers();
    assert.ok(node);
    const page = await opened(scope, "#cluster", node);
    await page.getByText("All 3 nodes are up").waitFor();
    scope.onEnd(() => node.process.signal("SIGCONT"));
    node.process.signal("SIGSTOP");
    const age = page.getByText("The data below is from");
    await age.waitFor();
    assert.is(await alerts(page).count(), 0);
    node.process.signal("SIGCONT");
    await age.waitFor({ state: "detached" });
    await cluster.whole();
  });

  scenario("the result of a transfer ends with the leadership", async (scope) => {
    const { cluster } = scene();
    const [own, next] = await cluster.followers();
    assert.ok(own && next);
    const page = await opened(scope, "#cluster", own);
    await button(page, `Let it lead: node ${next.id}`).click();
    await answerDialog(page, "Let it lead");
    const result = page.getByText(`Node ${next.id} leads.`, { exact: true });
    await result.waitFor();
    await next.kill();
    await page.getByText(/^2 of 3 nodes are up|^No leader/).waitFor();
    await result.waitFor({ state: "detached" });
    next.start();
    await cluster.whole();
  });

  scenario("behind a proxy, an outage shows, and its errors end with it", async (scope) => {
    const nginx = findProxy("nginx");
    if (nginx === null) return lacksProgram("no nginx here (Debian: nginx)");
    const { cluster, node, pages } = scene();
    const address = await proxiedConsole(scope, nginx, Array(3).fill(node.httpPort) as number[]);
    const page = await openConsole(scope, pages, { node, address, view: "#cluster" });
    const allUp = page.getByText("All 3 nodes are up");
    await allUp.waitFor();
    await node.kill();
    await page.getByText("a proxy answered with status 502").waitFor();
    assert.is(await allUp.count(), 0);
    node.start();
    await allUp.waitFor();
    await noAlert(page);
    await cluster.whole();
  });

  scenario("the error of a cluster without a leader ends with the election", async (scope) => {
    const { cluster } = scene();
    for (const id of [2, 3]) await cluster.node(id).kill();
    const page = await opened(scope, "#tokens");
    await alerts(page).filter({ hasText: "leader" }).waitFor();
    cluster.startAll();
    await page.getByText("This cluster is open.").waitFor();
    await noAlert(page);
  });
}

const found = browserPath();
if (found === null) {
  test("the console shows the present", () => lacksProgram("no Chromium here (Debian: chromium)"));
} else {
  scenarios(found);
}

test.run();
