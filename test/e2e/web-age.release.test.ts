/** The console on a slow link, where each response takes a second: no view shows old data as the present. */

import type { Page } from "playwright-core";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { lacksProgram } from "../harness/skipped.ts";
import { Cluster, formationMs } from "./cluster.ts";
import { createKeyspaceAt } from "./keyspaces.ts";
import { scenario, type Scope, shared } from "./scope.ts";
import { until } from "./wait.ts";
import {
  answerDialog,
  browserPath,
  button,
  findingsOf,
  logInWith,
  openConsole,
  Pages,
  search,
  shownValue,
  startBrowser,
  tableRow,
  valueField,
  visit,
} from "./web-page.ts";

const responseMs = 1_000;
/** Twice the age at which the page calls its data old. A rest after slow responses would last 20 s. */
const soon = { timeout: 12_000 };
const headers = { "Content-Type": "application/json" };

const age = (page: Page) => page.getByText("The data below is from");
const errors = (page: Page) => page.locator("main").getByRole("alert");

/** The number of icons and texts in the view whose colour is green. */
const greenCount = (page: Page): Promise<number> =>
  page.locator("main *").evaluateAll(
    (all) =>
      all.filter((each) => {
        const [red = 0, green = 0, blue = 0] =
          getComputedStyle(each).color.match(/\d+/g)?.map(Number) ?? [];
        return green > red + 30 && green > blue + 30;
      }).length,
  );

/** Waits until a view has read twice, because only the second slow read can lead to a rest. */
async function twoLooks(page: Page, path: RegExp): Promise<void> {
  for (let looks = 0; looks < 2; looks++) await page.waitForResponse(path);
}

function scenarios(path: string): void {
  const scene = shared(async (scope) => {
    const cluster = await Cluster.start(scope);
    const pages = await Pages.of(await startBrowser(scope, path));
    return { cluster, node: cluster.node(1), pages };
  });
  const opened = async (scope: Scope, view: string, node = scene().node): Promise<Page> => {
    const page = await openConsole(scope, scene().pages, { node, view: "#key?new=yes" });
    await page.route(/\/v1\//, (route) => {
      // The page may be closed by then.
      setTimeout(() => void route.continue().catch(() => {}), responseMs);
    });
    await visit(page, view);
    return page;
  };
  const post = async (target: string, body: object, token?: string) => {
    const own = token === undefined ? headers : { ...headers, authorization: `Bearer ${token}` };
    const answer = await scene().node.ask("POST", target, {
      headers: own,
      body: JSON.stringify(body),
    });
    assert.ok(answer.status < 300, answer.text);
    return answer.json();
  };

  scenario("within seconds, a dead leader is named, or nothing is green", async (scope) => {
    const { cluster } = scene();
    const [leader, [follower]] = [await cluster.leader(), await cluster.followers()];
    const page = await opened(scope, "#cluster", follower);
    await twoLooks(page, /\/v1\/nodes/);
    await page.locator("h1 .good").waitFor();
    scope.onEnd(async () => void (await cluster.whole()));
    scope.onEnd(() => void leader.start());
    await leader.kill();
    await page.getByText(`Node ${leader.id} cannot be reached.`).waitFor(soon);
  });

  scenario("beside a frozen node, views show their age, and nothing is green", async (scope) => {
    const { cluster } = scene();
    const [node] = await cluster.followers();
    assert.ok(node);
    await node.mustPut("frozen", '{"colour":"green"}');
    const pages = [
      await opened(scope, "#cluster", node),
      await opened(scope, "#key?name=frozen", node),
    ];
    const changes = await opened(scope, "#changes", node);
    await changes.getByText("Waiting for changes.").waitFor();
    for (const page of pages)
      await until("something is green", formationMs, async () => (await greenCount(page)) > 0);
    scope.onEnd(async () => void (await cluster.whole()));
    scope.onEnd(() => node.process.signal("SIGCONT"));
    node.process.signal("SIGSTOP");
    await Promise.all([...pages, changes].map((page) => age(page).waitFor(soon)));
    for (const page of pages) assert.is(await greenCount(page), 0);
    assert.equal(await findingsOf(changes), []);
    await changes.setViewportSize({ width: 320, height: 700 });
    const note = await changes.locator(".age .note").boundingBox();
    const heading = await changes.locator("h1").boundingBox();
    assert.ok(note && heading && note.y + note.height <= heading.y, "the age covers the heading");
    node.process.signal("SIGCONT");
    for (const page of [...pages, changes]) await age(page).waitFor({ state: "detached" });
  });

  scenario("a costly view rests, shows its age meanwhile, and is refreshed", async (scope) => {
    const page = await opened(scope, "#queues?name=resting");
    await twoLooks(page, /\/status/);
    await post("/v1/jobs/resting", { value: "a" });
    await age(page).waitFor(soon);
    await button(page, "Refresh").click();
    await page.getByRole("link", { name: "Due 1" }).waitFor({ timeout: 6_000 });
  });

  scenario("after a conflict, Use theirs shows their value at once", async (scope) => {
    const { node } = scene();
    await node.mustPut("raced", "first");
    const page = await opened(scope, "#key?name=raced");
    await button(page, "Edit").click();
    await valueField(page).fill("mine");
    // Only the conflict can tell the page of the other write.
    await page.route(/start=raced/, () => {});
    await page.waitForRequest(/start=raced/);
    await node.mustPut("raced", "theirs");
    await button(page, "Save").click();
    await button(page, "Use theirs").click();
    assert.is(await shownValue(page), "theirs");
  });

  scenario("the error of a transfer to a dead node ends when the node is back", async (scope) => {
    const { cluster } = scene();
    const [own, dead] = await cluster.followers();
    assert.ok(own && dead);
    const page = await opened(scope, "#cluster", own);
    await button(page, `Let it lead: node ${dead.id}`).click();
    await dead.kill();
    await page.getByText(`Node ${dead.id} cannot be reached.`).waitFor();
    await answerDialog(page, "Let it lead");
    const error = errors(page).filter({ hasText: `ode ${dead.id} does not answer; check` });
    await error.waitFor();
    await twoLooks(page, /\/v1\/nodes/);
    assert.is(await error.count(), 1);
    dead.start();
    await cluster.whole();
    await error.waitFor({ state: "detached", ...soon });
  });

  scenario("a repeated search or query has a new result", async (scope) => {
    const { node } = scene();
    await node.ask("PUT", "/v1/indexes?prefix=again/&fields=n");
    await node.mustPut("again/a1", '{"n":1}');
    const page = await opened(scope, "#keys?prefix=again/&find=a");
    await page.getByText("Searched 1 key, found 1.").waitFor();
    await node.mustPut("again/a2", '{"n":1}');
    await search(page, "Search below this folder", "a");
    await page.getByText("Searched 2 keys, found 2.").waitFor(soon);
    await visit(page, "#keys?prefix=again/&fields=n");
    await page.getByText("Found 2 keys.").waitFor();
    await node.mustPut("again/a3", '{"n":1}');
    await button(page, "Find").click();
    await page.getByText("Found 3 keys.").waitFor(soon);
  });

  scenario("the selector appears with the first keyspace", async (scope) => {
    const page = await opened(scope, "#keys?prefix=none/");
    await page.getByText("There are no keys here.").waitFor();
    await createKeyspaceAt(scene().node, { name: "shop" });
    await page.getByRole("combobox", { name: "Keyspace" }).waitFor(soon);
  });

  scenario("the lag of a dead leader is unknown", async (scope) => {
    const { cluster, node } = scene();
    const id = await until("the shard has a leader", formationMs, async () => {
      const { shards } = (await node.ask("GET", "/v1/keyspaces/shop")).json();
      return (shards as { leader: number | null }[])[0]?.leader ?? false;
    });
    const dead = cluster.node(id);
    scope.onEnd(async () => void (await cluster.whole()));
    scope.onEnd(() => void dead.start());
    await dead.kill();
    const page = await opened(scope, "#keyspaces", cluster.running[0]);
    const row = tableRow(page, /^shop 1 down/);
    await row.waitFor();
    await row.getByRole("cell", { name: `unknown on node ${id}` }).waitFor(soon);
  });

  // The following scenarios close the cluster.
  const tokenOf = async (name: string, rights: object): Promise<string> =>
    String((await post("/v1/tokens", { name, rights }))["token"]);
  const asAdmin = async (scope: Scope, view: string): Promise<Page> => {
    const token = await tokenOf("ops", { admin: true });
    scene().cluster.token = token;
    const page = await opened(scope, view);
    await logInWith(page, token);
    return page;
  };

  scenario("the error of a lost response to Make ends when the token is listed", async (scope) => {
    const page = await asAdmin(scope, "#tokens");
    await page.getByLabel("Name").fill("unheard");
    await page.getByRole("checkbox", { name: "All keys" }).check();
    const isTold = Promise.withResolvers<void>();
    await page.route("**/v1/tokens", async (route) => {
      if (route.request().method() !== "POST") return isTold.promise.then(() => route.fallback());
      await route.fetch();
      await route.abort();
    });
    await page.waitForRequest("**/v1/tokens");
    await button(page, "Make").click();
    await errors(page).waitFor();
    isTold.resolve();
    await page.getByText("Copy the token unheard.").waitFor();
    assert.is(await errors(page).count(), 0);
  });

  scenario(
    "among many leases, a lock names its holder and the client that waits",
    async (scope) => {
      // Leases are listed in the order of their ids as text, so all ids here must have four digits.
      const grant = () => post("/v1/leases", { ttl: "10m" });
      const grantMany = () => Promise.all(Array.from({ length: 50 }, grant));
      while (Number((await grantMany())[0]?.["id"]) < 2_050);
      const rights = { write: ["deploy"] };
      const [ada, bob] = [await tokenOf("ada", rights), await tokenOf("bob", rights)];
      const { lease } = await post("/v1/locks/deploy", { ttl: "10m" }, ada);
      const waited = post("/v1/locks/deploy", { ttl: "10m", wait: "1m" }, bob);
      scope.onEnd(async () => {
        await scene().node.ask("DELETE", `/v1/leases/${String(lease)}`);
        await waited;
      });
      const page = await asAdmin(scope, "#locks?prefix=dep");
      await page.getByRole("region", { name: "Locks" }).waitFor();
      const locks = page.getByRole("region", { name: "Locks" });
      await locks.getByText(/^ada \(lease/).waitFor(soon);
      await locks.getByText(/^bob \(lease/).waitFor(soon);
    },
  );
}

const found = browserPath();
if (found === null) {
  test("the console on a slow link", () => lacksProgram("no Chromium here (Debian: chromium)"));
} else {
  scenarios(found);
}

test.run();
