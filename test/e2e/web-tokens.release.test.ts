/** The console of a cluster that asks for a token: logging in, making and revoking tokens, and what a narrow token is offered. */

import type { Page, Route } from "playwright-core";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { type Scope, shared } from "./scope.ts";
import { forEachEntrance } from "./web-entrances.ts";
import {
  answerDialog,
  button,
  findingsOf,
  linkIn,
  logInWith,
  pressInRow,
  shownValue,
  tableRow,
  tabTo,
  valueField,
  visit,
} from "./web-page.ts";

const json = { "Content-Type": "application/json" };
const loginDialog = (page: Page) =>
  page.getByRole("dialog", { name: "This cluster asks for a token" });

forEachEntrance(({ scenario, cluster, opened }) => {
  const first = shared(async (scope) => {
    for (const key of ["app/a", "app/b", "billing/7"]) await cluster().node(1).mustPut(key, key);
    const page = await opened(scope, "#tokens");
    // The first token closes the cluster, and the page goes on with it.
    await page.getByText("This cluster is open.").waitFor();
    await tabTo(page, "Name");
    await page.keyboard.type("ops");
    await page.keyboard.press("Enter");
    const text = await page.locator(".note code").innerText();
    await tableRow(page, /^ops \w+ admin/).waitFor();
    cluster().token = text;
    return { page, text };
  });
  const admin = (): string => first().text;

  const post = async (path: string, body: object, token = admin()) => {
    const headers = { ...json, authorization: `Bearer ${token}` };
    const answer = await cluster()
      .node(1)
      .ask("POST", path, { headers, body: JSON.stringify(body) });
    assert.ok(answer.status < 300, answer.text);
    return answer.json();
  };
  const made = async (rights: object, name = "shop") =>
    (await post("/v1/tokens", { name, rights })) as { readonly id: string; readonly token: string };
  const revoke = (id: string) => cluster().node(1).ask("DELETE", `/v1/tokens/${id}`);
  const idsOf = async (name: string): Promise<string[]> => {
    const { tokens } = (await cluster().node(1).ask("GET", "/v1/tokens")).json();
    return (tokens as { id: string; name: string }[]).flatMap((each) =>
      each.name === name ? each.id : [],
    );
  };
  const loggedIn = async (scope: Scope, view: string, token = admin()): Promise<Page> => {
    const page = await opened(scope, view);
    await logInWith(page, token);
    return page;
  };

  scenario("the first token is still shown after another view, and can log out", async () => {
    const { page, text } = first();
    await linkIn(page, "Keys").click();
    await linkIn(page, "billing/").waitFor();
    await linkIn(page, "Tokens").click();
    assert.is(await page.locator(".note code").innerText(), text);
    await button(page, "Hide").click();
    await button(page, "ops").click();
    await button(page, "Log out").click();
    await loginDialog(page).waitFor();
  });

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
      await logInWith(page, admin());
      await page.getByRole("link", { name: "billing/" }).waitFor();
      await page.reload();
      await page.getByRole("link", { name: "billing/" }).waitFor();
    },
  );

  scenario("a late answer to a request without the token does not log out", async (scope) => {
    const page = await opened(scope, "#locks");
    await loginDialog(page).waitFor();
    const held = Promise.withResolvers<Route>();
    await page.route("**/v1/tokens/self", (route) => held.resolve(route), { times: 1 });
    await page.reload();
    const request = await held.promise;
    await logInWith(page, admin());
    await request.continue();
    await (await request.request().response())?.finished();
    await visit(page, "#keys");
    await linkIn(page, "billing/").waitFor();
    assert.is(await loginDialog(page).count(), 0);
  });

  scenario("a token that may read app/ sees app/, and changes nothing", async (scope) => {
    const { token } = await made({ read: ["app/"] });
    const page = await opened(scope, "");
    await logInWith(page, token);
    await page.getByRole("link", { name: "a", exact: true }).click();
    const links = page.getByRole("navigation").getByRole("link");
    assert.equal(await links.allInnerTexts(), [
      "Keys",
      "Changes",
      "Objects",
      "Queues",
      "Streams",
      "Series",
      "Locks",
    ]);
    await linkIn(page, "Versions").waitFor();
    assert.is(await page.getByRole("button", { name: /Edit|Delete/ }).count(), 0);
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
    const { id, token } = await made({ read: ["app/"] });
    const page = await opened(scope, "#changes?prefix=app/");
    await logInWith(page, token);
    await page.getByText("Waiting for changes.").waitFor();
    const other = await opened(scope, "#locks");
    await logInWith(other, admin());
    // The lease of a token leads to the view that knows what a revocation does.
    const lease = linkIn(other, `access token ${id}`);
    await lease.waitFor();
    assert.is(await other.getByRole("row").filter({ has: lease }).getByRole("button").count(), 0);
    await lease.click();
    await other.getByRole("button", { name: `Revoke… shop ${id}` }).click();
    await other.getByRole("button", { name: "Revoke", exact: true }).click();
    await page.getByRole("dialog", { name: "This cluster asks for a token" }).waitFor();
    await other.getByRole("button", { name: `Revoke… shop ${id}` }).waitFor({ state: "detached" });
    assert.equal(await findingsOf(other), []);
  });

  scenario("the login dialog outlasts a token in curly quotes, and Esc", async (scope) => {
    const page = await opened(scope, "#keys");
    await loginDialog(page).getByLabel("Token").fill(`“${admin()}”`);
    await button(page, "Log in").click();
    await page.getByText("This is not a token").waitFor();
    for (let presses = 0; presses < 3; presses++) await page.keyboard.press("Escape");
    await page.getByText("This is not a token").waitFor({ state: "detached" });
    await logInWith(page, admin());
    await linkIn(page, "billing/").waitFor();
    assert.is(await page.getByText("No answer from this node").count(), 0);
  });

  scenario("a double click makes one token, whose row has its id and its time", async (scope) => {
    const page = await loggedIn(scope, "#tokens");
    await page.getByLabel("Name").fill("twice");
    await page.getByLabel("Expires after").fill("1h");
    assert.is(await page.locator('input[aria-label="Prefix"]:invalid').count(), 1);
    await page.getByRole("checkbox", { name: "All keys" }).check();
    await button(page, "Make").dblclick();
    const [, id = ""] = (await page.locator(".note code").innerText()).split("_");
    await tableRow(page, new RegExp(`^twice ${id} read all keys .* \\d+:\\d\\d`)).waitFor();
    assert.equal(await idsOf("twice"), [id]);
  });

  scenario("the node accepts each time that the form suggests", async (scope) => {
    const page = await loggedIn(scope, "#tokens");
    const field = page.getByLabel("Expires after");
    const times = (await field.getAttribute("placeholder"))?.split(/, (?:or )?/) ?? [];
    for (const ttl of times)
      await post("/v1/tokens", { name: "timed", rights: { monitor: true }, ttl });
    assert.is((await idsOf("timed")).length, 3);
  });

  scenario("a token whose response is lost is shown all the same", async (scope) => {
    const page = await loggedIn(scope, "#tokens");
    await page.route("**/v1/tokens", async (route) => {
      if (route.request().method() !== "POST") return route.continue();
      await route.fetch();
      await route.abort();
    });
    await page.getByLabel("Name").fill("unheard");
    await page.getByRole("textbox", { name: "Prefix" }).fill("app/");
    await button(page, "Make").click();
    const headers = { authorization: `Bearer ${await page.locator(".note code").innerText()}` };
    assert.is((await cluster().node(1).ask("GET", "/v1/kv/app/a", { headers })).text, "app/a");
  });

  scenario("the last token of an admin is revoked only if its name is typed", async (scope) => {
    const page = await loggedIn(scope, "#tokens");
    await pressInRow(page, /^ops /, "Revoke…");
    const dialog = page.getByRole("dialog");
    assert.match(await dialog.innerText(), /This tab uses it.*last token with the right admin/);
    await page.keyboard.press("Enter");
    assert.ok(await button(page, "Revoke").isDisabled());
    await answerDialog(page, "Cancel");
    assert.is((await idsOf("ops")).length, 1);
  });

  scenario("of two tokens with one name, the chosen one is revoked", async (scope) => {
    const [own, other] = [await made({ admin: true }, "twin"), await made({ admin: true }, "twin")];
    const page = await loggedIn(scope, "#tokens", own.token);
    await button(page, `Revoke… twin ${other.id}`).click();
    await button(page, "Revoke").click();
    await page.getByText("Revoked twin.").waitFor();
    assert.equal(await idsOf("twin"), [own.id]);
    await button(page, `Revoke… twin ${own.id}`).click();
    await page.getByLabel("Type twin to confirm").fill("twin");
    await button(page, "Revoke").click();
    await loginDialog(page).waitFor();
    assert.equal(await idsOf("twin"), []);
  });

  scenario("a token that is revoked elsewhere leaves the list", async (scope) => {
    const { id } = await made({ monitor: true }, "gone");
    const page = await loggedIn(scope, "#tokens");
    await tableRow(page, /^gone /).waitFor();
    await revoke(id);
    await tableRow(page, /^gone /).waitFor({ state: "detached" });
  });

  scenario("after a revocation, no view keeps its data behind the dialog", async (scope) => {
    const revision = await cluster().node(1).mustPut("app/secret", "hidden treasure");
    const views = [
      "#key?name=app/secret",
      `#key?name=app/secret&revision=${revision}`,
      "#keys?prefix=app/&find=secret",
    ];
    for (const view of views) {
      const { id, token } = await made({ read: ["app/"] });
      const page = await loggedIn(scope, view, token);
      await page.getByText("hidden treasure").waitFor();
      await revoke(id);
      await loginDialog(page).waitFor();
      assert.not.match(await page.content(), "hidden treasure");
    }
  });

  scenario("a draft outlasts the revocation of its token", async (scope) => {
    const { id, token } = await made({ write: ["app/"] });
    const page = await loggedIn(scope, "#key?name=app/b", token);
    await button(page, "Edit").click();
    await valueField(page).fill("typed");
    await revoke(id);
    await logInWith(page, admin());
    await button(page, "Save").click();
    await page.getByText("Saved.").waitFor();
    assert.is(await shownValue(page), "typed");
    assert.is((await cluster().node(1).get("app/b")).text, "typed");
  });

  scenario("Log out asks about a draft first, and then drops it", async (scope) => {
    const { token } = await made({ write: ["app/"] });
    const page = await loggedIn(scope, "#key?name=app/a", token);
    const answerLogOut = async (name: string): Promise<void> => {
      await button(page, "shop").click();
      await button(page, "Log out").click();
      await page.getByRole("dialog", { name: "Log out?" }).getByRole("button", { name }).click();
    };
    await button(page, "Edit").click();
    await valueField(page).fill("typed");
    await answerLogOut("Cancel");
    assert.is(await page.evaluate(() => sessionStorage.getItem("token")), token);
    assert.is(await valueField(page).inputValue(), "typed");
    await Promise.all([page.waitForEvent("load"), answerLogOut("Log out")]);
    await logInWith(page, token);
    assert.is(await shownValue(page), "app/a");
    assert.is(await valueField(page).count(), 0);
    assert.is((await cluster().node(1).get("app/a")).text, "app/a");
  });

  scenario("Changes, Series and Locks keep to the prefixes of a token", async (scope) => {
    const { token } = await made({ read: ["one/", "two/"] });
    const page = await loggedIn(scope, "#changes", token);
    const errors = page.locator("main [role=alert]");
    const showsChangeOf = async (key: string): Promise<void> => {
      await page.getByText("Waiting for changes.").waitFor();
      await cluster().node(1).mustPut(key, "1");
      await linkIn(page, key).waitFor();
      assert.is(await errors.count(), 0);
    };
    await showsChangeOf("one/a");
    await linkIn(page, "two/").click();
    await page.getByText("This view shows only one/").waitFor({ state: "detached" });
    await showsChangeOf("two/a");
    await post("/v1/series", { values: [{ name: "one/visits", value: 1 }] });
    await visit(page, "#series");
    await page.getByText("one/visits").waitFor();
    await linkIn(page, "two/").click();
    await page.getByText("There are no series here.").waitFor();
    assert.is(await errors.count(), 0);
    await linkIn(page, "Locks").click();
    await page.getByText("There are no locks now that this token may read.").waitFor();
  });

  scenario("a reader sees the locks of all its prefixes, and no button or error", async (scope) => {
    const { token } = await made({ read: ["app/", "web/"], monitor: true });
    for (const name of ["app%2Fl", "web%2Fl"]) await post(`/v1/locks/${name}`, { ttl: "10m" });
    const page = await loggedIn(scope, "", token);
    const offers = page.locator("main").getByRole("button").or(page.locator("main [role=alert]"));
    await tableRow(page, /^Node 1/).waitFor();
    assert.equal(await offers.allInnerTexts(), []);
    await linkIn(page, "Locks").click();
    for (const name of [/^app\/l /, /^web\/l /]) await tableRow(page, name).waitFor();
    assert.equal(await offers.allInnerTexts(), []);
    await visit(page, "#keys?prefix=app/");
    await linkIn(page, "a").waitFor();
    assert.equal(await offers.or(linkIn(page, "New key")).allInnerTexts(), []);
  });

  scenario(
    "a lock names its holder and the clients that wait, and a lease its locks",
    async (scope) => {
      const rights = { write: ["deploy"] };
      const [ada, bob] = [await made(rights, "ada"), await made(rights, "bob")];
      const { lease } = await post("/v1/locks/deploy", { ttl: "10m" }, ada.token);
      const waited = post("/v1/locks/deploy", { ttl: "10m", wait: "1m" }, bob.token);
      const page = await loggedIn(scope, "#locks");
      const holder = `ada \\(lease ${String(lease)}\\)`;
      await tableRow(
        page,
        new RegExp(`^deploy ${holder} ends in .* bob \\(lease \\d+\\)`),
      ).waitFor();
      await pressInRow(page, new RegExp(`^${holder} .* lock deploy`), "Revoke…");
      assert.match(await page.getByRole("dialog").innerText(), "lock deploy");
      await answerDialog(page, "Revoke");
      await waited;
      await tableRow(page, /^deploy bob /).waitFor();
      // Only the token that made a lease may end it.
      const [ofAda, ofBob] = [
        await loggedIn(scope, "#locks", ada.token),
        await loggedIn(scope, "#locks", bob.token),
      ];
      await tableRow(ofAda, /^deploy /).waitFor();
      assert.is(await button(ofAda, "Release… deploy").count(), 0);
      await button(ofBob, "Release… deploy").click();
      await answerDialog(ofBob, "Release");
      await ofBob.getByText("Released deploy.").waitFor();
    },
  );
});

test.run();
