/** The editor of the console stores what its form shows, and nothing else: with a second writer, a cut network and other views in between. */

import type { Page } from "playwright-core";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { electionMs } from "./cluster.ts";
import { until } from "./wait.ts";
import { forEachEntrance } from "./web-entrances.ts";
import {
  button,
  clickAgain,
  cutNetwork,
  linkIn,
  shownValue,
  valueField,
  visit,
} from "./web-page.ts";

const keyField = (page: Page) => page.getByLabel("Key", { exact: true });
const ttlField = (page: Page) => page.getByLabel("Expires after");
const unknownOutcome = /It is not known whether the change was made: the page has stopped/;

async function chooseFile(page: Page, buffer: Buffer): Promise<void> {
  const file = { name: "mine.bin", mimeType: "application/octet-stream", buffer };
  await page.getByLabel("Replace the value by a file").setInputFiles(file);
  await page.getByText("The new value is the file mine.bin").waitFor();
}

async function saveWith(page: Page, name: string): Promise<void> {
  await button(page, name).click();
  await page.getByText("Saved.").waitFor();
}

async function saveIntoConflict(page: Page): Promise<void> {
  await button(page, "Save").click();
  await page.getByText("Nothing was written.").waitFor();
}

forEachEntrance(({ scenario, cluster, opened }) => {
  scenario(
    "of two people who save one key, the second is told, and nothing is lost",
    async (scope) => {
      const node = cluster().node(1);
      await node.mustPut("shared", "first");
      const [ada, bob] = await Promise.all([
        opened(scope, "#key?name=shared"),
        opened(scope, "#key?name=shared"),
      ]);
      for (const page of [ada, bob]) await button(page, "Edit").click();
      await valueField(ada).fill("of Ada");
      await valueField(bob).fill("of Bob");
      await button(ada, "Save").click();
      await ada.getByText("Saved.").waitFor();
      await button(bob, "Save").click();
      await bob.getByText("Nothing was written.").waitFor();
      assert.is((await node.get("shared")).text, "of Ada");
      assert.is(await bob.getByLabel("The value now").innerText(), "of Ada");
      assert.is(await valueField(bob).inputValue(), "of Bob");
      await button(bob, "Write mine anyway").click();
      await bob.getByText("Saved.").waitFor();
      assert.is((await node.get("shared")).text, "of Bob");
    },
  );

  scenario("a key with a time to live and a type is edited, and keeps both", async (scope) => {
    const page = await opened(scope, "#key?name=short");
    await page.getByText("There is no such key.").waitFor();
    const headers = { "X-TTL": "600", "Content-Type": "text/x-note" };
    await cluster().node(1).put("short", "a", { headers });
    await page.getByText(/^in [\d.]+ min$/).waitFor();
    await button(page, "Edit").click();
    await valueField(page).fill("b");
    await button(page, "Save").click();
    await page.getByText("Saved.").waitFor();
    const { text: stored, headers: kept } = await cluster().node(1).get("short");
    assert.equal([stored, kept["content-type"]], ["b", "text/x-note"]);
    const leftSeconds = Number(kept["x-ttl"]);
    assert.ok(leftSeconds > 300 && leftSeconds < 600, `${leftSeconds} s are left`);
    await cluster()
      .node(1)
      .put("short", "b", { headers: { "X-TTL": "1" } });
    await page.getByText("There is no such key.").waitFor();
    assert.is((await cluster().node(1).get("short")).status, 404);
  });

  scenario("a key that belongs to a lease still belongs to it after an edit", async (scope) => {
    const node = cluster().node(1);
    const headers = { "Content-Type": "application/json" };
    const lease = await node.ask("POST", "/v1/leases", { headers, body: '{"ttl":"10m"}' });
    const id = Number(lease.json()["id"]);
    await node.ask("PUT", `/v1/kv/leased?lease=${id}`, { body: "a" });
    const page = await opened(scope, "#key?name=leased");
    await button(page, "Edit").click();
    await valueField(page).fill("b");
    await valueField(page).press("Control+Enter");
    await page.getByText("Saved.").waitFor();
    assert.is((await node.get("leased")).text, "b");
    await node.ask("DELETE", `/v1/leases/${id}`);
    await page.getByText("There is no such key.").waitFor();
  });

  scenario("an edit keeps a date that was set meanwhile, and the page shows it", async (scope) => {
    const node = cluster().node(1);
    const date = "2100-06-15T12:00:00.000Z";
    await node.ask("PUT", "/v1/kv/dated?ttl=1h", { body: "a" });
    const page = await opened(scope, "#key?name=dated");
    await button(page, "Edit").click();
    await valueField(page).fill("b");
    await node.ask("POST", `/v1/kv/dated?op=touch&expiresAt=${date}`);
    await button(page, "Save").click();
    await page.getByText("Saved.").waitFor();
    await page.getByText(/Expires at.*2100/).waitFor();
    assert.match(
      (await node.ask("GET", "/v1/kv?prefix=dated")).text,
      `"expiresAtMs":${Date.parse(date)}`,
    );
  });

  scenario("what is not JSON is saved in a key of JSON only after a question", async (scope) => {
    const node = cluster().node(1);
    await node.put("sold", '{"sold": 0}', { headers: { "Content-Type": "application/json" } });
    const page = await opened(scope, "#key?name=sold");
    await button(page, "Edit").click();
    await valueField(page).fill('{"sold": 1,}');
    const cancel = page.getByRole("dialog").getByRole("button", { name: "Cancel" });
    await valueField(page).press("Control+Enter");
    await cancel.click();
    await chooseFile(page, Buffer.from([0xff]));
    await button(page, "Save").click();
    await cancel.click();
    await button(page, "Remove the file").click();
    assert.is((await node.get("sold")).text, '{"sold": 0}');
    await button(page, "Save").click();
    await button(page, "Save anyway").click();
    await page.getByText("Saved.").waitFor();
    assert.is((await node.get("sold")).text, '{"sold": 1,}');
    await button(page, "Edit").click();
    await valueField(page).fill("1");
    await button(page, "Save").click();
    await until(
      "valid JSON is saved",
      electionMs,
      async () => (await node.get("sold")).text === "1",
    );
  });

  scenario("looking at a value and saving it unchanged changes no byte", async (scope) => {
    const node = cluster().node(1);
    const stored = '\ufeff{"id":12345678901234567890,\r\n"a":1.0,"a":2}\r\n';
    await node.mustPut("exact", stored);
    const page = await opened(scope, "#key?name=exact");
    await button(page, "Edit").click();
    await button(page, "Save").click();
    await page.getByText("Saved.").waitFor();
    assert.is((await node.get("exact")).text, stored);
  });

  scenario(
    "a new key is made, never over one that exists, and odd names are found again",
    async (scope) => {
      const node = cluster().node(1);
      await node.mustPut("taken", "theirs");
      const page = await opened(scope, "#keys");
      await page.getByRole("link", { name: "New key" }).click();
      await page.getByLabel("Key", { exact: true }).fill("taken");
      await valueField(page).fill("mine");
      await button(page, "Save").click();
      await page.getByText("A key with this name exists. Nothing was written.").waitFor();
      assert.is((await node.get("taken")).text, "theirs");
      await button(page, "Cancel").click();
      await page.getByRole("link", { name: "taken" }).waitFor();
      for (const key of ["..", "odd//100% a+b/:"]) {
        await visit(page, "#key?new=yes&name=");
        await page.getByLabel("Key", { exact: true }).fill(key);
        await valueField(page).fill("found");
        await button(page, "Save").click();
        await page.getByText("Edit").waitFor();
        assert.is(await shownValue(page), "found");
      }
    },
  );

  const firstValues = { text: "first", binary: Uint8Array.of(255, 0), large: "x".repeat(300_000) };
  for (const [kind, first] of Object.entries(firstValues)) {
    scenario(`after a conflict, a file replaces a ${kind} value`, async (scope) => {
      const [node, key] = [cluster().node(1), `file/${kind}`];
      await node.mustPut(key, first);
      const page = await opened(scope, `#key?name=${key}`);
      await button(page, "Edit").click();
      await node.mustPut(key, "theirs");
      await chooseFile(page, Buffer.from("my file"));
      await saveIntoConflict(page);
      assert.is((await node.get(key)).text, "theirs");
      await saveWith(page, "Write mine anyway");
      assert.is((await node.get(key)).text, "my file");
    });
  }

  scenario(
    "a key that has ended returns with its type, and the form asks for a deadline",
    async (scope) => {
      const node = cluster().node(1);
      await node.put("ended", "a", { headers: { "X-TTL": "600", "Content-Type": "text/x-note" } });
      const page = await opened(scope, "#key?name=ended");
      await button(page, "Edit").click();
      await valueField(page).fill("b");
      await node.ask("DELETE", "/v1/kv/ended");
      await saveIntoConflict(page);
      await page.getByText("The key has lost its deadline").waitFor();
      await button(page, "Write mine anyway").click();
      await page.locator("input:invalid:focus").waitFor();
      assert.is((await node.get("ended")).status, 404);
      await ttlField(page).fill("1h");
      await saveWith(page, "Write mine anyway");
      const { text, headers } = await node.get("ended");
      assert.equal([text, headers["content-type"]], ["b", "text/x-note"]);
      assert.ok(Number(headers["x-ttl"]) > 3_000);
    },
  );

  scenario(
    "Cancel ends the retries of a save, and says that its outcome is unknown",
    async (scope) => {
      const node = cluster().node(1);
      await node.mustPut("cut", "first");
      const page = await opened(scope, "#key?name=cut");
      await button(page, "Edit").click();
      await valueField(page).fill("cancelled");
      const restore = await cutNetwork(scope, page);
      await button(page, "Save").click();
      await page.getByText("The page sends it again.").waitFor();
      assert.not(await valueField(page).isEditable());
      await button(page, "Cancel").click();
      await page.getByText(unknownOutcome).waitFor();
      await button(page, "Edit").click();
      await valueField(page).fill("typed since");
      await restore();
      // A retry would come within the time of three looks at the key.
      for (let looks = 0; looks < 3; looks++) await page.waitForResponse(/start=cut/);
      assert.is((await node.get("cut")).text, "first");
      await saveWith(page, "Save");
      assert.is((await node.get("cut")).text, "typed since");
    },
  );

  scenario("Cancel of a new key says that the outcome is unknown, too", async (scope) => {
    const page = await opened(scope, "#key?new=yes&name=unsure");
    const restore = await cutNetwork(scope, page);
    await button(page, "Save").click();
    await page.getByText("The page sends it again.").waitFor();
    await button(page, "Cancel").click();
    await restore();
    await page.getByText("There are no keys here.").waitFor();
    assert.is(await page.getByText(unknownOutcome).count(), 1);
    assert.is((await cluster().node(1).get("unsure")).status, 404);
  });

  scenario("a save whose response is lost is stored once, and is no conflict", async (scope) => {
    const node = cluster().node(1);
    await node.mustPut("once", "first");
    const page = await opened(scope, "#key?name=once");
    await button(page, "Edit").click();
    await valueField(page).fill("second");
    await page.route("**/v1/txn", (route) => route.fetch().then(() => route.abort()), { times: 1 });
    await saveWith(page, "Save");
    const { versions } = (await node.ask("GET", "/v1/history?key=once")).json();
    assert.equal(
      (versions as { value: string }[]).map(({ value }) => value),
      ["second", "first"],
    );
  });

  scenario("the draft of a new key is whole after a visit to another view", async (scope) => {
    const node = cluster().node(1);
    const page = await opened(scope, "#key?new=yes&name=sess/");
    await chooseFile(page, Buffer.from("my file"));
    await keyField(page).fill("sess/ada");
    await ttlField(page).fill("1h");
    await page.getByLabel("Content type").fill("text/x-note");
    await linkIn(page, "Locks").click();
    await page.getByText("There are no locks now.").waitFor();
    await page.goBack();
    await saveWith(page, "Save");
    const { text, headers } = await node.get("sess/ada");
    assert.equal([text, headers["content-type"]], ["my file", "text/x-note"]);
    assert.ok(Number(headers["x-ttl"]) > 3_000);
    assert.is((await node.get("sess/")).status, 404);
  });

  scenario("a new key needs a name, and one of a folder needs a question", async (scope) => {
    const page = await opened(scope, "#key?new=yes");
    await button(page, "Save").click();
    await page.locator("input:invalid:focus").waitFor();
    await keyField(page).fill("nameless/");
    await button(page, "Save").click();
    await page.getByRole("dialog", { name: "Save a key that ends with a slash?" }).waitFor();
    assert.is((await cluster().node(1).get("nameless/")).status, 404);
  });

  scenario("a conflict is shown again after a visit to another view", async (scope) => {
    const node = cluster().node(1);
    await node.mustPut("left", "first");
    const page = await opened(scope, "#key?name=left");
    await button(page, "Edit").click();
    await valueField(page).fill("mine");
    await node.mustPut("left", "theirs");
    await saveIntoConflict(page);
    await visit(page, "#keys");
    await linkIn(page, "left").click();
    assert.is(await page.getByLabel("The value now").innerText(), "theirs");
    assert.is(await valueField(page).inputValue(), "mine");
    assert.is(await button(page, "Save").count(), 0);
    // The choice is about the value that is shown, and not about a later one.
    await node.mustPut("left", "later");
    await button(page, "Write mine anyway").click();
    await page.getByLabel("The value now").getByText("later").waitFor();
    await button(page, "Use theirs").click();
    await button(page, "Edit").waitFor();
    assert.is((await node.get("left")).text, "later");
  });

  scenario("a repeated key or a double click does not decide a conflict", async (scope) => {
    const node = cluster().node(1);
    await node.mustPut("hasty", "first");
    const page = await opened(scope, "#key?name=hasty");
    await button(page, "Edit").click();
    await valueField(page).fill("mine");
    await node.mustPut("hasty", "theirs");
    let saves = 0;
    page.on("request", (request) => (saves += Number(request.method() === "POST")));
    await button(page, "Save").focus();
    await page.keyboard.down("Enter");
    await page.getByText("Nothing was written.").waitFor();
    await page.keyboard.down("Enter");
    await page.keyboard.up("Enter");
    await valueField(page).press("Control+Enter");
    await clickAgain(button(page, "Write mine anyway"));
    await page.waitForResponse(/start=hasty/);
    assert.equal([saves, (await node.get("hasty")).text], [1, "theirs"]);
  });

  scenario("a write during a visit to another view is a conflict", async (scope) => {
    const node = cluster().node(1);
    await node.mustPut("away", "first");
    const page = await opened(scope, "#key?name=away");
    await button(page, "Edit").click();
    await valueField(page).fill("mine");
    await visit(page, "#keys");
    await node.mustPut("away", "theirs");
    await linkIn(page, "away").click();
    await saveIntoConflict(page);
    assert.is((await node.get("away")).text, "theirs");
  });

  scenario("a reload asks before it discards typed text", async (scope) => {
    const page = await opened(scope, "#key?new=yes");
    await valueField(page).click();
    await valueField(page).fill("typed");
    const asked = page.waitForEvent("dialog");
    await page.evaluate(() => void setTimeout(() => location.reload()));
    assert.is((await asked).type(), "beforeunload");
    await (await asked).dismiss();
    assert.is(await valueField(page).inputValue(), "typed");
  });
});

test.run();
