/** The console of a cluster with keyspaces: where the replicas are, and the views of data in a keyspace. */

import type { Page } from "playwright-core";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { largeLayout } from "../console/large-layout.ts";
import { lacksProgram } from "../harness/skipped.ts";
import { Cluster, formationMs } from "./cluster.ts";
import { createKeyspaceAt } from "./keyspaces.ts";
import { scenario, type Scope, shared } from "./scope.ts";
import { until } from "./wait.ts";
import {
  browserPath,
  findingsOf,
  logInWith,
  openConsole,
  Pages,
  pressDeleteFolder,
  setHidden,
  showLayout,
  startBrowser,
  visit,
} from "./web-page.ts";

const phone = { viewport: { width: 320, height: 700 } };
const button = (page: Page, name: string) => page.getByRole("button", { name, exact: true });
const link = (page: Page, name: string) => page.getByRole("link", { name, exact: true });
const selector = (page: Page) => page.getByRole("combobox", { name: "Keyspace" });

async function assertAccessible(page: Page): Promise<void> {
  assert.equal(await findingsOf(page), []);
  const width = await page.evaluate(() => document.documentElement.scrollWidth);
  assert.is(width, phone.viewport.width, "the page scrolls sideways");
}

function scenarios(path: string): void {
  const scene = shared(async (scope) => {
    const cluster = await Cluster.prepare(scope);
    for (const node of cluster.nodes)
      node.start({ flags: ["--zone", node.id === 2 ? "east" : "west"] });
    const pages = await Pages.of(await startBrowser(scope, path));
    await cluster.whole(3 * formationMs);
    return { cluster, pages };
  });
  const opened = (scope: Scope, view: string, look = {}): Promise<Page> =>
    openConsole(scope, scene().pages, { node: scene().cluster.node(1), view, look });
  const send = (method: string, target: string, json: object) =>
    until(`${method} ${target}`, formationMs, async () => {
      const question = {
        headers: { "Content-Type": "application/json" },
        body: JSON.stringify(json),
      };
      const answer = await scene().cluster.node(1).ask(method, target, question);
      if (answer.status > 202) throw new Error(answer.text);
      return answer.json();
    });

  scenario(
    "the hint gives way to the replicas, with one request for each refresh",
    async (scope) => {
      const page = await opened(scope, "#keys");
      await page.getByText("There are no keys here.").waitFor();
      assert.is(await selector(page).count(), 0);
      await link(page, "Keyspaces").click();
      await page.getByText("kv keyspace create NAME").waitFor();
      assert.is(await page.getByRole("table").count(), 0);
      const asked: string[] = [];
      page.on("request", (request) => asked.push(request.url().replace(/.*\/v1/, "")));
      await createKeyspaceAt(scene().cluster.node(1), { name: "shop", maxBytes: 10_000_000 });
      await createKeyspaceAt(scene().cluster.node(1), {
        name: "cache",
        replicas: 1,
        zones: ["east"],
      });
      await page.getByText("All 2 keyspaces serve").waitFor();
      await page.getByRole("row", { name: /^shop ready .* of 10 MB .*: leader/ }).waitFor();
      await page.getByRole("row", { name: /^cache ready .* node 2: leader/ }).waitFor();
      await page.getByRole("row", { name: /Zone east \(1\) Zone west \(2\)/ }).waitFor();
      await page.getByRole("row", { name: /Node 2 Node 1 Node 3$/ }).waitFor();
      assert.equal([...new Set(asked)], ["/keyspaces?details"]);
      await setHidden(page, true);
      asked.length = 0;
      // The page asks every two seconds.
      await page.evaluate(() => new Promise((resolve) => setTimeout(resolve, 2_500)));
      assert.equal(asked, []);
    },
  );

  scenario("the views of data work in the chosen keyspace, and in no other", async (scope) => {
    const node = scene().cluster.node(1);
    await node.mustPut("cart/ada", "in default");
    // Node 1 has no replica of this keyspace.
    await send("PUT", "/keyspaces/cache/v1/kv/cart/ada", [1]);
    await send("POST", "/keyspaces/cache/v1/locks/deploy", { ttl: "10m" });
    await send("POST", "/keyspaces/cache/v1/series", { values: [{ name: "visits", value: 5 }] });
    const page = await opened(scope, "#key?name=cart/ada", phone);
    const value = page.getByRole("textbox", { name: "Value" });
    await button(page, "Edit").click();
    await value.fill("a draft for default");
    await selector(page).focus();
    await page.keyboard.press("ArrowDown");
    await page.waitForURL(/#keys\?keyspace=cache$/);
    await link(page, "cart/").waitFor();
    assert.is(await page.evaluate(() => document.activeElement?.ariaLabel), "Keyspace");
    await assertAccessible(page);
    await link(page, "cart/").click();
    await link(page, "ada").click();
    await button(page, "Edit").click();
    assert.is(await value.inputValue(), "[1]");
    await value.fill("[2]");
    await button(page, "Save").click();
    await page.getByText("Saved.").waitFor();
    assert.is((await node.ask("GET", "/keyspaces/cache/v1/kv/cart/ada")).text, "[2]");
    await link(page, "Versions").click();
    await page.reload();
    await page.getByRole("row", { name: /^put \[1\]/ }).waitFor();
    await link(page, "Changes").click();
    await until("a change appears", formationMs, async () => {
      await send("PUT", "/keyspaces/cache/v1/kv/flow", []);
      return (await link(page, "flow").count()) > 0;
    });
    await link(page, "Series").click();
    await page.getByText("visits").waitFor();
    await link(page, "Locks").click();
    await button(page, "Release… deploy").click();
    await button(page, "Release").click();
    await page.getByText("There are no locks now.").waitFor();
    await visit(page, "#keys?keyspace=cache&prefix=cart/");
    await pressDeleteFolder(page);
    await page.getByLabel("Type cart/ to confirm").fill("cart/");
    await button(page, "Delete 1 key").click();
    await link(page, "flow").waitFor();
    assert.is((await node.ask("GET", "/keyspaces/cache/v1/kv/cart/ada")).status, 404);
    assert.is((await node.get("cart/ada")).text, "in default");
  });

  scenario("the views of data cover all shards of a keyspace", async (scope) => {
    await createKeyspaceAt(scene().cluster.node(1), { name: "wide", shards: 3, replicas: 1 });
    const names = ["a", "b", "c", "d", "e", "f"];
    const writeAll = (value: object) =>
      Promise.all(names.map((name) => send("PUT", `/keyspaces/wide/v1/kv/cart/${name}`, value)));
    await writeAll([1]);
    for (const name of names)
      await send("POST", "/keyspaces/wide/v1/series", {
        values: [{ name: `cpu/${name}`, value: 5 }],
      });
    const page = await opened(scope, "#keyspaces");
    await page.getByRole("row", { name: /^wide 2 ready \d keys?, / }).waitFor();
    await link(page, "wide 2").click();
    await link(page, "cart/").click();
    assert.equal(
      await link(page, "f")
        .waitFor()
        .then(() => page.locator("tbody a").allInnerTexts()),
      names,
    );
    await link(page, "a").click();
    await button(page, "Edit").click();
    await page.getByRole("textbox", { name: "Value" }).fill("[2]");
    await button(page, "Save").click();
    await page.getByText("Saved.").waitFor();
    await link(page, "Changes").click();
    await until("the changes of all shards appear", formationMs, async () => {
      await writeAll([3]);
      return new Set(await page.locator("tbody a").allInnerTexts()).size === names.length;
    });
    // The watch continues with the revision of each shard.
    await button(page, "Pause").click();
    await writeAll([4]);
    await button(page, "Continue").click();
    await until(
      "they appear",
      formationMs,
      async () => (await page.getByText("[4]").count()) === names.length,
    );
    await link(page, "Series").click();
    for (const name of names) await page.getByText(`cpu/${name}`).waitFor();
    await link(page, "Locks").click();
    await page.getByText("There are no leases now.").waitFor();
    await visit(page, "#keys?keyspace=wide&prefix=cart/");
    await pressDeleteFolder(page);
    await page.getByLabel("Type cart/ to confirm").fill("cart/");
    await button(page, "Delete 6 keys").click();
    await page.getByText("There are no keys here.").waitFor();
    await scene().cluster.node(1).ask("DELETE", "/v1/keyspaces/wide?confirm=wide");
  });

  scenario("an address with a wrong keyspace says so", async (scope) => {
    const page = await opened(scope, "#keys?keyspace=../<b>x</b>");
    await page.getByText('"../<b>x</b>" is not the name of a keyspace').waitFor();
    for (const view of ["keys", "changes", "locks", "series"]) {
      await visit(page, `#${view}?keyspace=no-${view}`);
      await page.getByText(`There is no keyspace no-${view}`).first().waitFor();
    }
  });

  for (const colorScheme of ["light", "dark"] as const) {
    scenario(`64 nodes and 128 shards fit a phone, ${colorScheme}`, async (scope) => {
      const page = await opened(scope, "#tokens", { ...phone, colorScheme });
      scope.onEnd(() => page.unrouteAll({ behavior: "ignoreErrors" }));
      await showLayout(page, largeLayout(["a", "<b>b</b>", "c"]));
      await page.getByText("100 of 128 shards are shown").waitFor();
      await page.getByText("Zone <b>b</b>").waitFor();
      await page.keyboard.press("/");
      await page.keyboard.type("none\n");
      await page.getByText("No keyspace begins with this text.").waitFor();
      // Fewer rows, because axe-core looks at each cell.
      const { keyspaces, ...rest } = largeLayout();
      const few = keyspaces.map((each) => ({ ...each, shards: each.shards.slice(0, 3) }));
      await showLayout(page, { ...rest, keyspaces: few });
      await page.getByText("node 4: joining").waitFor();
      await page.locator("tbody a").first().press("ArrowDown");
      assert.is(await page.evaluate(() => document.activeElement?.textContent), "mail 1");
      await assertAccessible(page);
    });
  }

  scenario(
    "a node that is down shows in the grid, and as the obstacle of a move",
    async (scope) => {
      const { cluster } = scene();
      const page = await opened(scope, "#keyspaces");
      await cluster.node(2).kill();
      await page.getByText("1 of 2 keyspaces does not serve").waitFor();
      await page.getByRole("row", { name: /^cache no majority .* node 2: down/ }).waitFor();
      await page.getByText("Keyspace cache: no majority, because node 2 is down.").waitFor();
      await send("PATCH", "/v1/keyspaces/cache", { replicas: 3, zones: null });
      await page.getByRole("row", { name: "cache – nodes 1, 3 waits: node 2 is down" }).waitFor();
      // The view needs no leader of default.
      await cluster.node(3).kill();
      await page.getByText("2 of 2 keyspaces do not serve").waitFor();
      cluster.startAll();
      await page.getByRole("heading", { name: "All 2 keyspaces serve", exact: true }).waitFor();
      await page.getByRole("row", { name: "Replicas 2 2 2" }).waitFor();
    },
  );

  scenario(
    "a token that the form makes for one keyspace can use the console there",
    async (scope) => {
      const { cluster } = scene();
      await send("PUT", "/keyspaces/shop/v1/kv/cart/bob", []);
      cluster.token = String(
        (await send("POST", "/v1/tokens", { name: "ops", rights: { admin: true } }))["token"],
      );
      const admin = await opened(scope, "#tokens");
      await logInWith(admin, cluster.token);
      const field = (name: string) => admin.getByRole("textbox", { name });
      await field("Name").fill("web");
      await field("Prefix").fill("cart/");
      await field("Keyspace").fill("nowhere");
      await button(admin, "Make").click();
      await admin.getByRole("alert").getByText("nowhere").waitFor();
      await field("Keyspace").fill("shop");
      await button(admin, "Make").click();
      await admin.getByRole("row", { name: /^web \w+ read cart\/ in shop/ }).waitFor();
      const page = await opened(scope, "");
      await logInWith(page, await admin.locator(".note code").innerText());
      await link(page, "bob").waitFor();
      assert.equal(await selector(page).getByRole("option").allInnerTexts(), ["shop"]);
      const tabs = page.getByRole("navigation").getByRole("link");
      assert.equal(await tabs.allInnerTexts(), [
        "Keys",
        "Changes",
        "Objects",
        "Queues",
        "Streams",
        "Series",
        "Locks",
      ]);
      await page.getByRole("heading").getByRole("link", { name: "Keys" }).click();
      await page.getByRole("cell", { name: "cart/" }).waitFor();
      await visit(page, "#keys");
      await page.getByText(/may not read/).waitFor();
      await visit(page, "#keyspaces");
      await page
        .getByRole("alert")
        .getByText(/monitor/)
        .waitFor();
    },
  );
}

const found = browserPath();
if (found === null) {
  test("keyspaces in the console", () => lacksProgram("no Chromium here (Debian: chromium)"));
} else {
  scenarios(found);
}

test.run();
