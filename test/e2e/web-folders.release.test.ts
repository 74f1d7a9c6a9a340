/** Folders in the console: a deletion removes what its question has named, and odd input leads to a clear result. */

import type { Page } from "playwright-core";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { lacksProgram } from "../harness/skipped.ts";
import { Cluster } from "./cluster.ts";
import { createKeyspaceAt } from "./keyspaces.ts";
import { scenario, type Scope, shared } from "./scope.ts";
import { clientAt, fillFolder } from "./web-data.ts";
import {
  answerDialog,
  browserPath,
  button,
  clickAgain,
  linkIn,
  openConsole,
  Pages,
  pressDeleteFolder,
  search,
  startBrowser,
  visit,
} from "./web-page.ts";

async function confirmFolder(page: Page, folder: string, action: string): Promise<void> {
  await page.getByLabel(`Type ${folder} to confirm`).fill(folder);
  await answerDialog(page, action);
}

function scenarios(path: string): void {
  const scene = shared(async (scope) => {
    const node = (await Cluster.start(scope, { size: 1 })).node(1);
    await createKeyspaceAt(node, { name: "shop", shards: 3, replicas: 1 });
    const pages = await Pages.of(await startBrowser(scope, path));
    return { node, pages, kv: clientAt(scope, node), shop: clientAt(scope, node, "shop") };
  });
  const opened = (scope: Scope, view: string): Promise<Page> =>
    openConsole(scope, scene().pages, { node: scene().node, view });

  scenario("a folder is deleted without the folders whose names begin alike", async (scope) => {
    const { kv } = scene();
    for (const key of ["order/1", "orders/1", "order-archive/1"]) await kv.put(key, "1");
    const page = await opened(scope, "#keys?prefix=order");
    await linkIn(page, "order-archive/").waitFor();
    assert.is(await button(page, "Delete folder…").count(), 0);
    await search(page, "Go to a key or folder", "order");
    await linkIn(page, "1").waitFor();
    await pressDeleteFolder(page);
    assert.match(await page.getByRole("dialog").innerText(), "keys that begin with order/ ");
    await confirmFolder(page, "order/", "Delete 1 key");
    await page.getByText("Deleted 1 key from order/.").waitFor();
    assert.equal(
      [await kv.count({ prefix: "order/" }), await kv.count({ prefix: "order" })],
      [0, 2],
    );
  });

  scenario("the question names the queues in a folder, and they stay", async (scope) => {
    const { kv } = scene();
    await kv.put("work/z", "1");
    for (const value of "ab") await kv.jobs("work/mail").add(value);
    const page = await opened(scope, "#keys?prefix=work/");
    await pressDeleteFolder(page);
    assert.match(await page.getByRole("dialog").innerText(), "The queues here: work/mail.");
    await confirmFolder(page, "work/", "Delete 1 key");
    await page.getByText("Deleted 1 key from work/.").waitFor();
    assert.equal(
      [(await kv.jobs("work/mail").count()).due, await kv.get("work/z")],
      [2, undefined],
    );
  });

  scenario("a folder with only jobs leads to its queues, and offers no deletion", async (scope) => {
    const jobs = scene().kv.jobs("chores/mail");
    for (const value of "ab") await jobs.add(value);
    const page = await opened(scope, "#keys?prefix=chores/");
    await linkIn(page, "Show the queues").click();
    await linkIn(page, "chores/mail").waitFor();
    await jobs.pause();
    for (const prefix of ["chores/", "chores/mail/job/", "chores/mail/due/"]) {
      await visit(page, `#keys?prefix=${prefix}`);
      await page.getByText("There are only jobs here.").waitFor();
      assert.is(await button(page, "Delete folder…").count(), 0);
    }
  });

  scenario("a space at the edge of a name is visible", async (scope) => {
    const { kv } = scene();
    for (const name of [" a", "a", "a ", "a b"]) await kv.put(`spaced/${name}`, "1");
    const page = await opened(scope, "#keys?prefix=spaced/");
    await linkIn(page, "a b").waitFor();
    const names = await page.locator("main td a").allInnerTexts();
    assert.equal(names, ["\\u{20}a", "a", "a\\u{20}", "a b"]);
    await linkIn(page, "a\\u{20}").click();
    await button(page, "Delete…").click();
    assert.is(await page.locator("dialog code").innerText(), "spaced/a\\u{20}");
    await answerDialog(page, "Delete");
    await page.getByText("Deleted spaced/a").waitFor();
    assert.equal(
      [await kv.get("spaced/a "), await kv.count({ prefix: "spaced/" })],
      [undefined, 3],
    );
  });

  scenario("if keys are added during the question, the page asks again", async (scope) => {
    const { kv } = scene();
    await kv.put("grown/0", "1");
    const page = await opened(scope, "#keys?prefix=grown/");
    await pressDeleteFolder(page);
    await button(page, "Delete 1 key").waitFor();
    for (const name of [1, 2, 3, 4]) await kv.put(`grown/${name}`, "1");
    await confirmFolder(page, "grown/", "Delete 1 key");
    await clickAgain(button(page, "Delete 5 keys"));
    assert.is(await page.locator("dialog[open]").count(), 1);
    assert.is(await kv.count({ prefix: "grown/" }), 5);
    await answerDialog(page, "Delete 5 keys");
    await page.getByText("Deleted 5 keys from grown/.").waitFor();
    assert.is(await kv.count({ prefix: "grown/" }), 0);
  });

  scenario(
    "a folder whose count keeps changing is deleted after a question without a number",
    async (scope) => {
      const { kv } = scene();
      await kv.put("busy/0", "1");
      const page = await opened(scope, "#keys?prefix=busy/");
      await pressDeleteFolder(page);
      await button(page, "Delete 1 key").waitFor();
      await kv.put("busy/1", "1");
      await confirmFolder(page, "busy/", "Delete 1 key");
      await button(page, "Delete 2 keys").waitFor();
      await kv.put("busy/2", "1");
      await answerDialog(page, "Delete 2 keys");
      await answerDialog(page, "Delete all keys");
      await page.getByText("Deleted 3 keys from busy/.").waitFor();
      assert.is(await kv.count({ prefix: "busy/" }), 0);
    },
  );

  scenario("a folder that needs several requests is deleted whole", async (scope) => {
    const { kv, node } = scene();
    await fillFolder(node, "large/", 10_125);
    const page = await opened(scope, "#keys?prefix=large/");
    await pressDeleteFolder(page);
    await confirmFolder(page, "large/", "Delete 10,125 keys");
    await page.getByText("Deleted 10,125 keys from large/.").waitFor();
    assert.is(await kv.count({ prefix: "large/" }), 0);
  });

  scenario("a question ends with its view, and deletes nothing", async (scope) => {
    await scene().kv.put("asked/1", "1");
    const page = await opened(scope, "#keys?prefix=asked/");
    await linkIn(page, "1").click();
    await button(page, "Delete…").click();
    await page.getByRole("dialog").waitFor();
    await page.goBack();
    await linkIn(page, "1").waitFor();
    assert.is(await page.getByRole("dialog").count(), 0);
    assert.is(await scene().kv.count({ prefix: "asked/" }), 1);
  });

  scenario("a key that changes during the question is not deleted", async (scope) => {
    const { node } = scene();
    await node.mustPut("raced", "first");
    const page = await opened(scope, "#key?name=raced");
    await button(page, "Delete…").click();
    await node.mustPut("raced", "second");
    await answerDialog(page, "Delete");
    await page.getByText("Nothing was done").waitFor();
    assert.is((await node.get("raced")).text, "second");
  });

  scenario("a search inside a folder finds a whole key", async (scope) => {
    for (const key of ["cart/item-7", "cart/item-8"]) await scene().kv.put(key, "1");
    const page = await opened(scope, "#keys?prefix=cart/");
    await search(page, "Search below this folder", "cart/item-7");
    await page.getByText("Searched 2 keys, found 1.").waitFor();
  });

  scenario("an invalid revision shows its error alone", async (scope) => {
    const page = await opened(scope, "#keys");
    await search(page, "At revision", "abc");
    await page.locator("main").getByRole("alert").waitFor();
    assert.is(await page.getByText("This is the data at revision").count(), 0);
  });

  scenario("with shards, the folders above an old version can be opened", async (scope) => {
    for (const value of ["old", "new"]) await scene().shop.put("cart/ada/lamp", value);
    const page = await opened(scope, "#versions?keyspace=shop&name=cart/ada/lamp");
    await page
      .getByRole("row", { name: /^put old / })
      .getByRole("link")
      .click();
    await page.getByText("This is the data at revision").waitFor();
    await page.getByRole("heading").getByRole("link", { name: /^cart/ }).click();
    await linkIn(page, "ada/").waitFor();
    await page.getByText("so only its keys are shown").waitFor();
  });

  scenario("a lock named .. is released", async (scope) => {
    const { node } = scene();
    const question = { headers: { "Content-Type": "application/json" }, body: '{"ttl":"10m"}' };
    const taken = await node.ask("POST", "/v1/locks/%2E%2E", question);
    assert.ok(taken.status < 300, taken.text);
    const page = await opened(scope, "#locks");
    await button(page, "Release… ..").click();
    await answerDialog(page, "Release");
    await page.getByText("Released ...").waitFor();
    assert.equal((await node.ask("GET", "/v1/locks")).json()["locks"], []);
  });

  scenario("an address that names no view opens the first one", async (scope) => {
    const page = await opened(scope, "#keys");
    await visit(page, "#constructor");
    await page.getByText("The only node is up").waitFor();
  });

  scenario("a full header shows the port", async (scope) => {
    const page = await opened(scope, "#keys?keyspace=shop");
    await page.getByRole("combobox", { name: "Keyspace" }).waitFor();
    for (const width of [1_280, 1_100]) {
      await page.setViewportSize({ width, height: 720 });
      const hidden = await page
        .locator("header, .host")
        .evaluateAll((all) => all.map((each) => each.scrollWidth - each.clientWidth));
      assert.equal(hidden, [0, 0], `at ${width} px`);
    }
  });
}

const found = browserPath();
if (found === null) {
  test("folders in the console", () => lacksProgram("no Chromium here (Debian: chromium)"));
} else {
  scenarios(found);
}

test.run();
