/** The console of a cluster that asks for a token. */

import type { Page, Route } from "playwright-core";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { lacksProgram } from "../harness/skipped.ts";
import { Cluster, type ClusterNode } from "./cluster.ts";
import { scenario, type Scope, shared } from "./scope.ts";
import {
  browserPath,
  findingsOf,
  logInWith,
  openConsole,
  Pages,
  startBrowser,
  tabTo,
  visit,
} from "./web-page.ts";

const json = { "Content-Type": "application/json" };

function scenarios(path: string): void {
  const scene = shared(async (scope) => {
    const [cluster, browser] = await Promise.all([
      Cluster.start(scope, { size: 1 }),
      startBrowser(scope, path),
    ]);
    const pages = await Pages.of(browser);
    const node = cluster.node(1);
    for (const key of ["app/a", "app/b", "billing/7"]) await node.mustPut(key, key);
    const page = await openConsole(scope, pages, { node, view: "#tokens" });
    // The first token closes the cluster, and the page goes on with it.
    await page.getByText("This cluster is open.").waitFor();
    await tabTo(page, "Name");
    await page.keyboard.type("ops");
    await page.keyboard.press("Enter");
    const text = await page.locator(".note code").innerText();
    await page.getByRole("row", { name: /^ops admin/ }).waitFor();
    return { node, pages, admin: text };
  });

  const made = async (node: ClusterNode, admin: string, rights: object) => {
    const headers = { ...json, Authorization: `Bearer ${admin}` };
    const body = JSON.stringify({ name: "shop", rights });
    const answer = await node.ask("POST", "/v1/tokens", { headers, body });
    assert.is(answer.status, 201, answer.text);
    return answer.json() as { readonly id: string; readonly token: string };
  };

  const opened = (scope: Scope, view: string): Promise<Page> => {
    const { pages, node } = scene();
    return openConsole(scope, pages, { node, view });
  };

  scenario(
    "without a token the page shows nothing, and a wrong one does not help",
    async (scope) => {
      const page = await opened(scope, "#keys");
      const dialog = page.getByRole("dialog");
      await dialog.getByLabel("Token").fill("kv_000000000000_wrong");
      await dialog.getByRole("button", { name: "Log in" }).click();
      await dialog.getByText(/This token is not valid/).waitFor();
      assert.is(await page.locator("main td").count(), 0);
      assert.equal(await findingsOf(page), []);
      await logInWith(page, scene().admin);
      await page.getByRole("link", { name: "billing/" }).waitFor();
      await page.reload();
      await page.getByRole("link", { name: "billing/" }).waitFor();
    },
  );

  scenario("a late answer to a request without the token does not log out", async (scope) => {
    const page = await opened(scope, "#locks");
    await page.getByRole("dialog").waitFor();
    const held = Promise.withResolvers<Route>();
    await page.route("**/v1/locks?*", (route) => held.resolve(route), { times: 1 });
    const request = await held.promise;
    await logInWith(page, scene().admin);
    await request.continue();
    // The next request has the token.
    await page.getByText("There are no locks now.").waitFor();
  });

  scenario("a token that may read app/ sees app/, and changes nothing", async (scope) => {
    const { node, admin } = scene();
    const { token } = await made(node, admin, { read: ["app/"] });
    const page = await opened(scope, "");
    await logInWith(page, token);
    await page.getByRole("link", { name: "a", exact: true }).click();
    const links = page.getByRole("navigation").getByRole("link");
    assert.equal(await links.allInnerTexts(), [
      "Keys",
      "Changes",
      "Objects",
      "Queues",
      "Series",
      "Locks",
    ]);
    await page.getByRole("button", { name: "Edit" }).click();
    await page.getByRole("textbox", { name: "Value" }).fill("changed");
    await page.getByRole("button", { name: "Save" }).click();
    await page.getByText(/may not write "app\/a"/).waitFor();
    assert.is(await page.getByRole("textbox", { name: "Value" }).inputValue(), "changed");
    await page.getByRole("heading").getByRole("link", { name: "Keys" }).click();
    await page.getByRole("cell", { name: "app/" }).waitFor();
    await visit(page, "#key?name=billing/7");
    await page.getByText(/may not read/).waitFor();
    await page.getByRole("button", { name: "shop" }).click();
    await page.getByText("read app/, until").waitFor();
    await page.getByRole("button", { name: "Log out" }).click();
    await page.getByRole("dialog", { name: "This cluster asks for a token" }).waitFor();
  });

  scenario("a token that is revoked ends the changes that its page follows", async (scope) => {
    const { node, admin } = scene();
    const { id, token } = await made(node, admin, { read: ["app/"] });
    const page = await opened(scope, "#changes?prefix=app/");
    await logInWith(page, token);
    await page.getByText("Waiting for changes.").waitFor();
    const other = await opened(scope, "#locks");
    await logInWith(other, admin);
    // The lease of a token is a lease like others, but ends more than keys.
    await other
      .getByRole("row", { name: `access token ${id}` })
      .getByRole("button")
      .click();
    await other.getByText(`The access token ${id} ends with it.`).waitFor();
    await other.getByRole("button", { name: "Cancel" }).click();
    await other.getByRole("link", { name: "Tokens" }).click();
    await other.getByRole("button", { name: `Revoke… shop ${id}` }).click();
    await other.getByRole("button", { name: "Revoke", exact: true }).click();
    await page.getByRole("dialog", { name: "This cluster asks for a token" }).waitFor();
    await other.getByRole("button", { name: `Revoke… shop ${id}` }).waitFor({ state: "detached" });
    assert.equal(await findingsOf(other), []);
  });
}

const found = browserPath();
if (found === null) {
  test("the console asks for a token", () => lacksProgram("no Chromium here (Debian: chromium)"));
} else {
  scenarios(found);
}

test.run();
