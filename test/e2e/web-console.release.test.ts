/** The console at `/` as people use it: several at a time, with the keyboard, on a phone, and while nodes fail. */

import type { Page } from "playwright-core";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { lacksProgram } from "../harness/skipped.ts";
import { Cluster, electionMs, formationMs } from "./cluster.ts";
import { scenario, type Scope, shared } from "./scope.ts";
import { until } from "./wait.ts";
import { addJobsAndObjects, fillFolder } from "./web-data.ts";
import {
  browserPath,
  button,
  consoleOf,
  findingsOf,
  type Look,
  openConsole,
  Pages,
  pressDeleteFolder,
  setHidden,
  shownValue,
  startBrowser,
  tabTo,
  valueField,
  visit,
} from "./web-page.ts";

/** The nodes of the cluster, so that every runtime serves the page. */
const forms = ["executable", "bun", "deno", "node"] as const;
const allUp = `All ${forms.length} nodes are up`;

/** The narrowest phone that the page is made for. */
const phone = { viewport: { width: 320, height: 700 } };
/** Each view, and a text that it shows when it is complete. */
const views = {
  "#cluster": "Node 3",
  "#keyspaces": "kv keyspace create NAME",
  "#keys": "page/",
  "#keys?prefix=page/": "json",
  "#keys?find=json": "found 1.",
  "#key?name=page/json": "Watch changes",
  "#key?name=page/bytes": "Watch changes",
  "#key?name=nothing": "There is no such key.",
  "#versions?name=page/json": "The history of this node begins",
  "#keys?revision=1": "There are no keys here.",
  "#key?new=yes": "Content type",
  "#changes": "Waiting for changes.",
  "#series?prefix=page/": "page/visits",
  "#series?prefix=none/": "There are no series here.",
  "#objects": "show",
  "#objects?kind=show": '{"sold":1}',
  "#objects?kind=show&show=waiting": "release",
  "#objects?kind=show&show=failed": "the printer is out of paper",
  "#objects?kind=show&id=hamlet": "Outgoing messages and jobs",
  "#objects?kind=show&id=nothing": "This object has no stored state.",
  "#queues": "mail/eu",
  "#queues?name=mail/eu": "to Ada",
  "#queues?name=mail/eu&show=groups": "No job holds up its group.",
  "#queues?name=mail/eu&show=failed": "to <b>Dan</b>",
  "#queues?name=nothing": "No job is due.",
  "#locks": "There are no elections now.",
  "#tokens": "This cluster is open.",
};

function scenarios(path: string): void {
  const scene = shared(async (scope) => {
    const cluster = await Cluster.prepare(scope, { size: forms.length, forms });
    cluster.startAll();
    const pages = await Pages.of(await startBrowser(scope, path));
    await cluster.whole(3 * formationMs);
    return { cluster, pages };
  });
  const opened = (
    scope: Scope,
    view: string,
    { id = 1, look = {} }: { id?: number; look?: Partial<Look> } = {},
  ): Promise<Page> => {
    const { cluster, pages } = scene();
    return openConsole(scope, pages, { node: cluster.node(id), view, look });
  };

  scenario("the console shows all nodes, on the executable, Bun, Deno and Node", async (scope) => {
    for (const { id } of scene().cluster.nodes) {
      const page = await opened(scope, "", { id });
      await page.getByText(new RegExp(`^${allUp}, node \\d leads$`)).waitFor();
      // The figures of the other nodes come from them.
      await until("every node tells its memory", electionMs, async () => {
        return (
          (await page.getByRole("row", { name: / up .* MB \d+\.\d/ }).count()) === forms.length
        );
      });
    }
  });

  scenario("a value that is changed on one node's console appears on another's", async (scope) => {
    const { cluster } = scene();
    await cluster.node(1).mustPut("lamp/kitchen", "off");
    const [writer, reader] = await Promise.all([
      opened(scope, ""),
      opened(scope, "#key?name=lamp/kitchen", { id: 2 }),
    ]);
    await writer.getByRole("link", { name: "Keys", exact: true }).click();
    await writer.getByRole("link", { name: "lamp/" }).click();
    await writer.getByRole("link", { name: "kitchen" }).click();
    await button(writer, "Edit").click();
    await valueField(writer).fill("on");
    await button(writer, "Save").click();
    await writer.getByText("Saved.").waitFor();
    await reader.getByText("Changed at").waitFor();
    assert.is(await shownValue(reader), "on");
  });

  scenario("an index shows its build, and then finds keys by their fields", async (scope) => {
    const node = scene().cluster.node(1);
    const [field, team] = ["<i>team", "<b>red</b>"];
    for (const score of [1, 9, 10, 100])
      await node.mustPut(`player/p${score}`, JSON.stringify({ [field]: team, score }));
    await node.mustPut("player/other", '{"score":10}');
    await node.ask("PUT", `/v1/indexes?prefix=player/&fields=${encodeURIComponent(field)},score`);
    const page = await opened(scope, "#keys", { look: phone });
    const selector = page.getByRole("combobox", { name: "Index" });
    await selector.waitFor();
    // A real build of five keys ends too early to be seen.
    const index = { prefix: "player/", fields: [field, "score"], state: "building", entries: 2 };
    const statuses = /\/v1\/indexes\?/;
    await page.route(statuses, (route) => route.fulfill({ json: { indexes: [index] } }));
    await selector.selectOption(`player/ by ${field}, score`);
    await page.getByText("Building the index: 2 keys so far.").waitFor();
    await page.unroute(statuses);
    await page.getByText("Found 5 keys.").waitFor();
    for (const [name, typed] of Object.entries({
      [`${field} equals`]: team,
      From: "9",
      Below: "100",
    }))
      await page.getByRole("textbox", { name, exact: true }).fill(typed);
    await page.getByRole("combobox", { name: "Order" }).selectOption("Descending");
    await button(page, "Find").click();
    await page.getByText("Found 2 keys.").waitFor();
    const keys = page.getByRole("region", { name: "Keys" });
    assert.equal(await keys.getByRole("link").allTextContents(), ["p10", "p9"]);
    assert.is(await keys.getByText(team).count(), 2);
    assert.is(await button(page, "Delete folder…").count(), 0);
    assert.equal(await findingsOf(page), []);
  });

  scenario(
    "a unique index of an array shows its blocked build, and rejects a duplicate",
    async (scope) => {
      const node = scene().cluster.node(1);
      for (const id of [1, 2]) await node.mustPut(`member/m${id}`, `{"mails":["ada","a${id}"]}`);
      const create = () => node.ask("PUT", "/v1/indexes?prefix=member/&fields=mails[]&unique=true");
      await create();
      const page = await opened(scope, "#keys?prefix=member/");
      await page
        .getByRole("combobox", { name: "Index" })
        .selectOption("member/ by mails[] (unique)");
      await page
        .getByText("The build is blocked: member/m2 has the same values as member/m1.")
        .waitFor();
      assert.equal(await findingsOf(page), []);
      await node.mustPut("member/m2", '{"mails":["bob"]}');
      await create();
      await page.getByText("Enter one element of mails[]").waitFor();
      await page.getByRole("textbox", { name: "mails[] equals" }).fill("bob");
      await button(page, "Find").click();
      await page.getByText("Found 1 key.").waitFor();
      await page.getByRole("link", { name: "m2" }).click();
      await button(page, "Edit").click();
      await valueField(page).fill('{"mails":["ada"]}');
      await button(page, "Save").click();
      await page
        .getByRole("alert")
        .getByText(/m2" would have the same value as another key in the unique index/)
        .waitFor();
      await valueField(page).fill('{"mails":["eve"]}');
      await button(page, "Save").click();
      await page.getByText("Saved.").waitFor();
    },
  );

  scenario(
    "the versions of a deleted key lead to its old value and its old folder",
    async (scope) => {
      const node = scene().cluster.node(1);
      const revision = await node.mustPut("past/lamp", "off");
      await node.mustPut("past/lamp", "on");
      await node.ask("DELETE", "/v1/kv/past/lamp");
      const page = await opened(scope, "#key?name=past/lamp");
      await page.getByRole("link", { name: "Versions" }).click();
      await page
        .getByRole("row", { name: /^put off / })
        .getByRole("link")
        .click();
      await page.getByText(`This is the data at revision ${revision}.`).waitFor();
      assert.is(await shownValue(page), "off");
      assert.is(await button(page, "Edit").count(), 0);
      await page.getByRole("link", { name: /^past/ }).click();
      await page.getByRole("link", { name: "lamp" }).waitFor();
      await page.getByRole("link", { name: "Show the current data" }).click();
      await page.getByText("There are no keys here.").waitFor();
      await page.getByRole("searchbox", { name: "At revision" }).fill(String(revision));
      await page.keyboard.press("Enter");
      await page.getByRole("link", { name: "lamp" }).waitFor();
    },
  );

  scenario("folders in a script from right to left keep their order", async (scope) => {
    const page = await opened(scope, `#key?name=${encodeURIComponent("שלום/עולם/ערך")}`);
    const steps = page.getByRole("heading").locator("a, span > span");
    await steps.nth(3).waitFor();
    const boxes = await Promise.all((await steps.all()).map((step) => step.boundingBox()));
    const lefts = boxes.map((box) => box?.x ?? 0);
    assert.equal(
      lefts,
      lefts.toSorted((a, b) => a - b),
    );
  });

  scenario("a value that contains markup stays text", async (scope) => {
    const markup = "<script>document.title='ran'</script><img src=x onerror=alert(1)>";
    const page = await opened(scope, "#changes?prefix=markup/");
    const links = page.getByRole("link", { name: "markup/<b>key</b>" });
    // The page shows only the changes after its watch has begun.
    await until("a change appears", electionMs, async () => {
      await scene().cluster.node(1).mustPut("markup/<b>key</b>", markup);
      return (await links.count()) > 0;
    });
    await links.first().click();
    assert.is(await shownValue(page), markup);
    assert.match(await page.title(), /^markup\/<b>key<\/b> · kv$/);
    assert.is(await page.locator("main img, main script, main b").count(), 0);
  });

  scenario("the page cannot parse markup, whatever its script does", async (scope) => {
    const { cluster, pages } = scene();
    const page = await pages.take(scope);
    await page.goto(consoleOf(cluster.node(1)));
    const refused = await page.evaluate(() => {
      try {
        document.body.innerHTML = "<b>parsed</b>";
        return "";
      } catch (error) {
        return (error as Error).name;
      }
    });
    assert.is(refused, "TypeError");
  });

  scenario("a folder is searched, and deleted once its name is typed", async (scope) => {
    const node = scene().cluster.node(1);
    for (const key of ["bin/a/old", "bin/b/Older", "bin/b/new", "binder"]) {
      await node.mustPut(key, "1");
    }
    const page = await opened(scope, "#keys?prefix=bin/");
    await page.getByRole("searchbox", { name: "Search below this folder" }).fill("old");
    await page.keyboard.press("Enter");
    await page.getByText("Searched 3 keys, found 2.").waitFor();
    assert.equal(await page.locator("main td a").allInnerTexts(), ["a/old", "b/Older"]);
    await page.goBack();
    await page.getByText("Searched 3 keys").waitFor({ state: "detached" });
    await pressDeleteFolder(page);
    assert.ok(await button(page, "Delete 3 keys").isDisabled());
    await page.getByLabel("Type bin/ to confirm").fill("bin/");
    await button(page, "Delete 3 keys").click();
    await page.getByRole("link", { name: "binder" }).waitFor();
    assert.equal(
      [(await node.get("bin/a/old")).status, (await node.get("binder")).status],
      [404, 200],
    );
  });

  scenario("the console works while the leader is killed, and says what happens", async (scope) => {
    const { cluster } = scene();
    const leader = await cluster.leader();
    const [follower, other] = await cluster.followers();
    assert.ok(follower && other);
    await follower.mustPut("steady", "1");
    const [page, own, editor] = await Promise.all([
      opened(scope, "", { id: follower.id }),
      opened(scope, "", { id: leader.id }),
      opened(scope, "#key?name=steady", { id: follower.id }),
    ]);
    await page.getByText(`${allUp}, node ${leader.id} leads`).waitFor();
    await own.getByText(`${allUp}, node ${leader.id} leads`).waitFor();
    await button(editor, "Edit").click();
    await valueField(editor).fill("2");
    await leader.kill();
    // On a busy machine the node may have no leader for so long that it refuses the first attempts.
    await until("the text is saved", formationMs, async () => {
      if ((await editor.getByText("Saved.").count()) > 0) return true;
      await button(editor, "Save").click({ timeout: 1_000 });
      return false;
    });
    await page.getByText(/^3 of 4 nodes are up, node \d leads$/).waitFor();
    await page.getByText(`Node ${leader.id} cannot be reached.`).waitFor();
    const dead = await page.getByRole("row", { name: "not reachable" }).innerText();
    assert.not.match(dead, /leader|follower/);
    await own.getByText(/No answer from this node since /).waitFor();
    await own
      .getByRole("alert")
      .getByRole("link", { name: `node ${follower.id}` })
      .waitFor();
    // Two of four nodes are no majority.
    await other.kill();
    await page.getByText("No leader: writes are refused").waitFor();
    await visit(editor, "#keys");
    await editor.getByRole("link", { name: "Show the data of this node" }).click();
    await editor.getByRole("link", { name: "steady" }).waitFor();
    leader.start();
    other.start();
    await page.getByText(allUp).waitFor();
    await own.getByText(allUp).waitFor();
    await own.getByText("No answer from this node").waitFor({ state: "detached" });
    assert.is((await follower.get("steady")).text, "2");
  });

  scenario(
    "changes appear as they happen, and none is missed while they are paused",
    async (scope) => {
      const node = scene().cluster.node(2);
      const page = await opened(scope, "#changes?prefix=flow/");
      const rows = page.getByRole("table").getByRole("row");
      await until("the first change appears", electionMs, async () => {
        await node.mustPut("flow/0", "0");
        return (await rows.count()) > 1;
      });
      await button(page, "Pause").click();
      const before = await rows.count();
      await node.mustPut("flow/1", "1");
      await node.ask("DELETE", "/v1/kv/flow%2F1");
      await button(page, "Continue").click();
      await page.getByRole("row", { name: "delete flow/1" }).waitFor();
      assert.ok((await rows.count()) >= before + 2);
      await page.getByRole("row", { name: /put flow\/1 1 / }).waitFor();
    },
  );

  scenario("series have charts, 20 on a page, and the pointer reads a value", async (scope) => {
    const hour = 3_600_000;
    const values = Array.from({ length: 21 }, (_, at) => ({ name: `chart/${at + 10}`, value: at }));
    const earlier = { name: "chart/10", value: 1_234, time: Date.now() - hour };
    const headers = { "Content-Type": "application/json" };
    const body = JSON.stringify({ values: [earlier, ...values] });
    assert.is(
      (await scene().cluster.node(1).ask("POST", "/v1/series", { headers, body })).status,
      200,
    );
    const page = await opened(scope, "#series?prefix=chart/&from=-1d");
    const tiles = page.locator("main dl > div");
    await tiles.nth(19).waitFor();
    assert.is(await tiles.count(), 20);
    const first = tiles.first();
    assert.match(await first.innerText(), /^chart\/10\s0\s/);
    await first.locator("svg").hover({ position: { x: 1, y: 1 } });
    await first.getByText("1,234").first().waitFor();
    await page.getByRole("link", { name: "Show more" }).click();
    await page.getByText("chart/30").waitFor();
    assert.is(await tiles.count(), 1);
  });

  scenario("a view says that it waits for the node", async (scope) => {
    const page = await opened(scope, "#cluster");
    scope.onEnd(() => page.unrouteAll({ behavior: "ignoreErrors" }));
    await page.route(/\/v1\/kv\?/, () => {});
    for (const view of ["#keys", "#key?name=steady", "#keys?prefix=page/"]) {
      await visit(page, view);
      await page.getByText("Reading…").waitFor();
    }
  });

  scenario("a hidden tab sends nothing, and continues when it is shown", async (scope) => {
    const page = await opened(scope, "");
    await page.getByText(allUp).waitFor();
    await setHidden(page, true);
    let requests = 0;
    page.on("request", () => requests++);
    // The page asks every two seconds.
    await page.evaluate(() => new Promise((resolve) => setTimeout(resolve, 2_500)));
    assert.is(requests, 0);
    await setHidden(page, false);
    await until("the page asks again", formationMs, () => requests > 0);
  });

  scenario("everything can be done with the keyboard alone", async (scope) => {
    const { cluster } = scene();
    await cluster.node(1).mustPut("keys/one", "1");
    await cluster.node(1).mustPut("keys/two", "2");
    const headers = { "Content-Type": "application/json" };
    await cluster.node(1).ask("POST", "/v1/locks/by-keyboard", { headers, body: '{"ttl":"10m"}' });
    const page = await opened(scope, "", { look: phone });
    const { keyboard } = page;
    const focused = (name: RegExp) => page.locator(":focus", { hasText: name });
    const press = async (...keys: readonly string[]): Promise<void> => {
      for (const key of keys) await keyboard.press(key);
    };
    await press("g", "k");
    await focused(/^Keys$/).waitFor();
    await page.getByRole("link", { name: "keys/" }).waitFor();
    await press("/");
    await keyboard.type("keys/");
    await press("Enter");
    await page.getByRole("link", { name: "two" }).waitFor();
    await tabTo(page, "one");
    await press("ArrowDown");
    await focused(/^two$/).waitFor();
    await press("Enter");
    await page.getByText("Edit").waitFor();
    await tabTo(page, "Edit");
    await press("Enter", "Control+a");
    await keyboard.type("second");
    await press("Control+Enter");
    await page.getByText("Saved.").waitFor();
    assert.is((await cluster.node(1).get("keys/two")).text, "second");
    await tabTo(page, "Delete…");
    await press("Enter");
    await tabTo(page, "Delete");
    await press("Enter");
    await until("the key is deleted", electionMs, async () => {
      return (await cluster.node(1).get("keys/two")).status === 404;
    });
    // The page goes back to the folder.
    await page.getByRole("link", { name: "one", exact: true }).waitFor();
    await press("?");
    await page.getByRole("dialog").waitFor();
    await press("Escape");
    await page.getByRole("dialog").waitFor({ state: "detached" });
    await press("g", "h");
    await page.getByText("Waiting for changes.").waitFor();
    await tabTo(page, "Pause");
    await press("Enter");
    await page.getByText("Paused.").waitFor();
    await press("g", "l");
    await page.getByRole("button", { name: "Release… by-keyboard" }).waitFor();
    await tabTo(page, "Release… by-keyboard");
    await press("Enter");
    await tabTo(page, "Release");
    await press("Enter");
    await page.getByText("Released by-keyboard.").waitFor();
    await press("g", "c");
    const [follower] = await cluster.followers();
    assert.ok(follower);
    await page.getByRole("button", { name: `Let it lead: node ${follower.id}` }).waitFor();
    await tabTo(page, `Let it lead: node ${follower.id}`);
    await press("Enter");
    await page.getByRole("dialog").getByRole("button", { name: "Let it lead" }).waitFor();
    await press("Enter");
    await page.getByText(/^Node \d leads\.$/).waitFor();
  });

  for (const colorScheme of ["light", "dark"] as const) {
    scenario(`axe-core finds nothing in any view, ${colorScheme}`, async (scope) => {
      const node = scene().cluster.node(1);
      await node.put("page/json", '{"a":["b",1]}', { headers: { "X-TTL": "600" } });
      await node.put("page/bytes", Uint8Array.of(255, 0, 1));
      await node.ask("POST", "/v1/series", {
        headers: { "Content-Type": "text/plain" },
        body: "page/visits 5",
      });
      if (colorScheme === "light") await addJobsAndObjects(scope, node);
      const page = await opened(scope, "", { look: { ...phone, colorScheme } });
      for (const [view, shown] of Object.entries(views)) {
        await visit(page, view);
        await page.getByText(shown).first().waitFor();
        assert.equal(await findingsOf(page), [], view);
        const width = await page.evaluate(() => document.documentElement.scrollWidth);
        assert.is(width, phone.viewport.width, `${view} scrolls sideways`);
      }
      await page.keyboard.press("?");
      assert.equal(await findingsOf(page), [], "shortcuts");
    });
  }

  // `npm run bench -- console-folder` measures the time.
  scenario("a large folder opens without reading all its keys", async (scope) => {
    const node = (await Cluster.start(scope, { size: 1 })).node(1);
    await fillFolder(node, "large/", 10_000);
    const page = await openConsole(scope, scene().pages, { node, view: "#keys" });
    const folder = page.locator('main td a[href="#keys?prefix=large/"]');
    await folder.waitFor();
    const queries: URLSearchParams[] = [];
    page.on("request", (request) => {
      const { pathname, searchParams } = new URL(request.url());
      if (pathname === "/v1/kv") queries.push(searchParams);
    });
    await folder.click();
    await page.getByRole("link", { name: "000099" }).waitFor();
    assert.is(await page.locator("main tbody tr").count(), 100);
    const rows = queries.reduce((sum, query) => sum + Number(query.get("limit") ?? Infinity), 0);
    assert.ok(rows >= 100 && rows <= 1_000, queries.join("\n"));
    await button(page, "Show more").click();
    await page.getByRole("link", { name: "000199" }).waitFor();
  });
}

const found = browserPath();
if (found === null) {
  test("the console in a browser", () => lacksProgram("no Chromium here (Debian: chromium)"));
} else {
  scenarios(found);
}

test.run();
