/** The forms, charts and messages of the console say what happens, in the words of the page. */

import type { Page } from "playwright-core";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { lacksProgram } from "../harness/skipped.ts";
import { Cluster } from "./cluster.ts";
import { createKeyspaceAt } from "./keyspaces.ts";
import { scenario, type Scope, shared } from "./scope.ts";
import { clientAt } from "./web-data.ts";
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
  setHidden,
  shownValue,
  startBrowser,
  tableRow,
  valueField,
  visit,
} from "./web-page.ts";

const headers = { "Content-Type": "application/json" };
const errors = (page: Page) => page.locator("main").getByRole("alert");
const keyField = (page: Page) => page.getByLabel("Key", { exact: true });
const typeField = (page: Page) => page.getByLabel("Content type");
const ttlField = (page: Page) => page.getByLabel("Expires after");

function scenarios(path: string): void {
  const scene = shared(async (scope) => {
    const cluster = await Cluster.start(scope);
    const browser = await startBrowser(scope, path);
    return { cluster, node: cluster.node(1), browser, pages: await Pages.of(browser) };
  });
  const opened = (scope: Scope, view: string): Promise<Page> =>
    openConsole(scope, scene().pages, { node: scene().node, view });
  const post = async (target: string, body: object) => {
    const answer = await scene().node.ask("POST", target, { headers, body: JSON.stringify(body) });
    assert.ok(answer.status < 300, answer.text);
    return answer.json();
  };

  // ---------------------------------------------------------------- keys

  scenario("a duplicate names its value, and links to its holder", async (scope) => {
    const { node } = scene();
    await node.ask("PUT", "/v1/indexes?prefix=user/&fields=mail&unique=true");
    await node.mustPut("user/<i>ada", '{"mail":"<b>ada"}');
    await node.mustPut("user/bob", '{"mail":"bob"}');
    const page = await opened(scope, "#key?name=user/bob");
    await button(page, "Edit").click();
    await valueField(page).fill('{"mail":"<b>ada"}');
    await button(page, "Save").click();
    const said = await errors(page).innerText();
    assert.match(said, 'user/<i>ada already has mail "<b>ada".');
    assert.not.match(said, "Operation");
    assert.equal(await findingsOf(page), []);
    await linkIn(page, "user/<i>ada").click();
    await page.getByRole("heading").getByText("<i>ada").waitFor();
  });

  scenario("a deleted key has a link to its versions", async (scope) => {
    await scene().node.mustPut("gone/lamp", "on");
    const page = await opened(scope, "#key?name=gone/lamp");
    await button(page, "Delete…").click();
    await answerDialog(page, "Delete");
    await linkIn(page, "Show its history").click();
    await tableRow(page, /^put on /).waitFor();
    await visit(page, "#keys");
    await search(page, "Go to a key or folder", "gone/lamp");
    await linkIn(page, "Show its history").click();
    await tableRow(page, /^put on /).waitFor();
  });

  scenario("a new key gets the type of JSON, and broken JSON needs a question", async (scope) => {
    const page = await opened(scope, "#key?new=yes&name=fresh");
    await valueField(page).fill('{"a":1}');
    assert.is(await typeField(page).inputValue(), "application/json");
    await valueField(page).fill('{"a":1,}');
    assert.is(await typeField(page).inputValue(), "");
    await button(page, "Save").click();
    await answerDialog(page, "Cancel");
    await valueField(page).fill("[1]");
    await button(page, "Save").click();
    await page.getByText("Saved.").waitFor();
    assert.is((await scene().node.get("fresh")).headers["content-type"], "application/json");
    await visit(page, "#key?new=yes&name=log");
    await typeField(page).fill("text/plain");
    await valueField(page).fill("[info] started");
    await button(page, "Save").click();
    await button(page, "Edit").waitFor();
    assert.is((await scene().node.get("log")).headers["content-type"], "text/plain");
  });

  scenario("a conflict shows the other writer's type, and keeps it", async (scope) => {
    const { node } = scene();
    await node.put("typed", "a", { headers: { "Content-Type": "text/x-old" } });
    const page = await opened(scope, "#key?name=typed");
    await button(page, "Edit").click();
    await valueField(page).fill("mine");
    await node.put("typed", "b", { headers: { "Content-Type": "text/x-new" } });
    await button(page, "Save").click();
    await button(page, "Write mine anyway").waitFor();
    assert.match(await page.locator("form.editor").innerText(), "Type: text/x-new");
    await button(page, "Write mine anyway").click();
    await page.getByText("Saved.").waitFor();
    assert.is((await node.get("typed")).headers["content-type"], "text/x-new");
  });

  scenario("the JSON button formats a large value", async (scope) => {
    await scene().node.mustPut("large", JSON.stringify({ text: "x".repeat(170_000) }));
    const page = await opened(scope, "#key?name=large");
    await button(page, "JSON").click();
    assert.match((await shownValue(page)).slice(0, 20), /^\{\n {2}"text": "x/);
  });

  scenario("the draft of a new key stays in its folder", async (scope) => {
    const page = await opened(scope, "#key?new=yes&name=one/");
    await valueField(page).fill("for one");
    await visit(page, "#key?new=yes&name=two/");
    assert.equal(
      [await keyField(page).inputValue(), await valueField(page).inputValue()],
      ["two/", ""],
    );
    await visit(page, "#key?new=yes&name=one/");
    assert.is(await valueField(page).inputValue(), "for one");
    await button(page, "Cancel").click();
  });

  scenario("a wrong expiry names its field, and a number needs a unit", async (scope) => {
    const page = await opened(scope, "#key?new=yes&name=timed");
    await ttlField(page).fill("9999d");
    await button(page, "Save").click();
    assert.match(await errors(page).innerText(), /^Expires after /);
    await ttlField(page).fill("90");
    await button(page, "Save").click();
    await errors(page).getByText("enter a number with a unit").waitFor();
    assert.is((await scene().node.get("timed")).status, 404);
    await button(page, "Cancel").click();
  });

  scenario("a folder counts as deleted although the last count fails", async (scope) => {
    await scene().node.mustPut("bin/a", "1");
    const page = await opened(scope, "#keys?prefix=bin/");
    await pressDeleteFolder(page);
    await page.getByLabel("Type bin/ to confirm").fill("bin/");
    let isDeleted = false;
    await page.route(/\/v1\/kv\?/, (route) => {
      isDeleted ||= route.request().method() === "DELETE";
      const isCount = route.request().url().includes("count=");
      return isDeleted && isCount ? route.abort() : route.continue();
    });
    await answerDialog(page, "Delete 1 key");
    assert.is(
      await page.getByText(/^Deleted 1 key(?! so far)/).innerText(),
      "Deleted 1 key from bin/.",
    );
  });

  scenario("with shards, a search at a revision has the keys of its shard", async (scope) => {
    await createKeyspaceAt(scene().node, { name: "shop", shards: 2, replicas: 1 });
    const shop = clientAt(scope, scene().node, "shop");
    const { revision } = await shop.put("cart/ada/lamp", "1");
    await shop.delete("cart/ada/lamp");
    const page = await opened(scope, `#keys?keyspace=shop&find=lamp&revision=${revision}`);
    const result = page.getByText("so only its keys are shown").or(errors(page));
    assert.match(await result.innerText(), "The revision belongs to shard");
    await linkIn(page, "cart/ada/lamp").waitFor();
  });

  // ---------------------------------------------------------------- charts, nodes and locks

  scenario(
    "a chart keeps the chosen value, also after a tap, and has a short axis",
    async (scope) => {
      const earlier = { name: "heat", value: 2, time: Date.now() - 1_800_000 };
      await post("/v1/series", { values: [earlier, { name: "heat", value: 22 / 3 }] });
      const pages = await Pages.of(scene().browser, { hasTouch: true });
      const page = await openConsole(scope, pages, { node: scene().node, view: "#series" });
      const [chart, value] = [page.locator(".chart svg"), page.locator("dd > span")];
      await chart.waitFor();
      assert.equal(await page.locator(".chart p").allInnerTexts(), ["7.333", "0"]);
      await chart.tap({ position: { x: 1, y: 1 } });
      assert.is(await value.innerText(), "2");
      const drawn = await chart.elementHandle();
      for (const isHidden of [true, false]) await setHidden(page, isHidden);
      await drawn?.waitForElementState("hidden");
      assert.is(await value.innerText(), "2");
    },
  );

  scenario("a node that leaders are kept off cannot be made the leader", async (scope) => {
    const { cluster, node } = scene();
    const [kept, other] = await cluster.followers();
    assert.ok(kept && other);
    const target = `/v1/members/${kept.id}/maintenance`;
    assert.is((await node.ask("PUT", `${target}?evictLeaders=true`)).status, 200);
    scope.onEnd(async () => void (await node.ask("DELETE", target)));
    const page = await opened(scope, "#cluster");
    await button(page, `Let it lead: node ${other.id}`).waitFor();
    assert.is(await button(page, `Let it lead: node ${kept.id}`).count(), 0);
  });

  scenario("a filter without a match does not deny the other locks", async (scope) => {
    await post("/v1/locks/deploy", { ttl: "10m" });
    const page = await opened(scope, "#locks?prefix=x");
    const said = await page.getByText("There are no locks").innerText();
    assert.is(said, "There are no locks beginning with x.");
  });

  // ---------------------------------------------------------------- tokens

  scenario("the first token needs a unit, and its end is said before", async (scope) => {
    const page = await opened(scope, "#tokens");
    await page.getByLabel("Name").fill("ops");
    await ttlField(page).fill("90");
    await button(page, "Make").click();
    await errors(page).getByText("enter a number with a unit").waitFor();
    await ttlField(page).fill("90d");
    await button(page, "Make").click();
    assert.match(await page.getByRole("dialog").innerText(), /in 90 days\?\s+It is the only token/);
    assert.equal((await scene().node.ask("GET", "/v1/tokens")).json()["tokens"], []);
    await answerDialog(page, "Make it");
    scene().cluster.token = await page.locator(".note code").innerText();
    await button(page, "Hide").click();
  });

  const made = async (name: string, rights: object) =>
    (await post("/v1/tokens", { name, rights })) as { readonly id: string; readonly token: string };
  const loggedIn = async (scope: Scope, view: string, token?: string): Promise<Page> => {
    const page = await opened(scope, view);
    await logInWith(page, token ?? (await made("root", { admin: true })).token);
    return page;
  };

  scenario("a revocation that shortens the access of admins says so", async (scope) => {
    const page = await loggedIn(scope, "#tokens");
    await pressInRow(page, /^root /, "Revoke…");
    assert.match(
      await page.getByRole("dialog").innerText(),
      "The last other token with the right admin expires",
    );
  });

  scenario("a new token is in sight, and a space at the end of its prefix too", async (scope) => {
    for (let count = 0; count < 15; count++) await made("filler", { monitor: true });
    const page = await loggedIn(scope, "#tokens");
    await page.getByLabel("Name").fill("spaced");
    await page.getByRole("textbox", { name: "Prefix" }).fill("app/ ");
    await page.keyboard.press("Enter");
    const place = await page.locator(".note code").boundingBox();
    assert.ok(place && place.y + place.height <= (page.viewportSize()?.height ?? 0));
    assert.match(await tableRow(page, /^spaced /).innerText(), "read app/\\u{20}");
    await button(page, "Hide").click();
  });

  scenario("a login leads to a view that the token allows", async (scope) => {
    const page = await loggedIn(scope, "#cluster", (await made("app", { read: ["app/"] })).token);
    const shown = page.getByText("There are no keys here.").or(errors(page));
    assert.is(await shown.first().innerText(), "There are no keys here.");
    const { token } = await made("shop", { keyspaces: { shop: { read: true } } });
    const other = await loggedIn(scope, "#keys", token);
    await other.waitForURL(/#keys\?keyspace=shop$/);
  });

  scenario(
    "a forbidden read is not repeated, and a revoked name leaves the header",
    async (scope) => {
      const { id, token } = await made("narrow", { read: ["app/"] });
      const page = await loggedIn(scope, "#keys", token);
      await visit(page, "#key?name=billing");
      await errors(page).waitFor();
      const asked: string[] = [];
      for (let count = 0; count < 2; count++)
        asked.push(new URL((await page.waitForRequest(/\/v1\//)).url()).pathname);
      assert.equal(asked, ["/v1/tokens/self", "/v1/tokens/self"]);
      await scene().node.ask("DELETE", `/v1/tokens/${id}`);
      await page.getByRole("dialog").waitFor();
      assert.not.match(await page.locator("header").innerText(), "narrow");
    },
  );

  scenario("a revocation names the node that has not confirmed it", async (scope) => {
    const { cluster } = scene();
    await made("doomed", { monitor: true });
    const page = await loggedIn(scope, "#tokens");
    const dead = (await cluster.followers()).find(({ id }) => id !== 1);
    await pressInRow(page, /^doomed /, "Revoke…");
    await dead?.kill();
    await answerDialog(page, "Revoke");
    assert.match(
      await page.getByText("Revoked doomed.").innerText(),
      `not confirmed by node ${dead?.id}`,
    );
  });
}

const found = browserPath();
if (found === null) {
  test("the forms of the console", () => lacksProgram("no Chromium here (Debian: chromium)"));
} else {
  scenarios(found);
}

test.run();
