/** Queues, objects and the values of keys in the console, on a keyspace with shards. */

import type { Page } from "playwright-core";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { lacksProgram } from "../../../../harness/skipped.ts";
import { Cluster } from "../../../../e2e/cluster.ts";
import { createKeyspaceAt } from "../../../../e2e/keyspaces.ts";
import { scenario, type Scope, shared } from "../../../../e2e/scope.ts";
import { addJobsAndObjects, tokenWith } from "../../../../e2e/web-data.ts";
import {
  answerDialog,
  browserPath,
  linkIn,
  logInWith,
  openConsole,
  Pages,
  pressInRow,
  tableRow,
  startBrowser,
} from "../../../../e2e/web-page.ts";

function scenarios(path: string): void {
  const scene = shared(async (scope) => {
    const [cluster, browser] = await Promise.all([
      Cluster.start(scope, { size: 1 }),
      startBrowser(scope, path),
    ]);
    const node = cluster.node(1);
    for (const name of ["shop", "seen"])
      await createKeyspaceAt(node, { name, shards: 3, replicas: 1 });
    await addJobsAndObjects(scope, node, "seen");
    return {
      cluster,
      kv: await addJobsAndObjects(scope, node, "shop"),
      pages: await Pages.of(browser),
    };
  });
  const opened = (scope: Scope, view: string): Promise<Page> =>
    openConsole(scope, scene().pages, { node: scene().cluster.node(1), view });

  scenario(
    "the list of keys has the start of each value, its size and its expiry",
    async (scope) => {
      const { kv } = scene();
      await kv.put("misc/bytes", Uint8Array.of(255, 0, 1));
      await kv.put("misc/text", `<b>${"ä".repeat(500)}`, { ttl: "1h" });
      const page = await opened(scope, "#keys?keyspace=shop&prefix=misc/");
      await tableRow(page, /^bytes ff 00 01 3 bytes [\d,]+$/).waitFor();
      await tableRow(page, /^text <b>ä{77}… 1 kB in (?:60 min|1 h) /).waitFor();
    },
  );

  scenario("jobs are shown by their stage, and are retried and deleted", async (scope) => {
    const mails = scene().kv.jobs("mail/eu");
    const page = await opened(scope, "#queues?keyspace=shop");
    await linkIn(page, "{resize}").waitFor();
    await linkIn(page, "mail/eu").click();
    await tableRow(page, / to Ada .* ago 0 /).waitFor();
    await linkIn(page, "Later 1").click();
    await pressInRow(page, / to Bob in (?:60 min|1 h) 0 /, "Delete…");
    await answerDialog(page, "Cancel");
    assert.equal(await mails.count(), { due: 1, later: 2 });
    await pressInRow(page, / to Bob /, "Delete…");
    await answerDialog(page, "Delete");
    await page.getByText("No job is due later.").waitFor();
    await linkIn(page, "Taken 1").click();
    await tableRow(page, / to Cy in [\d.]+ min 1 /).waitFor();
    await linkIn(page, "Failed 2").click();
    await pressInRow(page, / ff 00 01 /, "Retry");
    await linkIn(page, "Due 2").waitFor();
    await pressInRow(page, / to <b>Dan<\/b> /, "Delete…");
    await answerDialog(page, "Delete");
    await page.getByText("No failed job is kept here.").waitFor();
    await (await mails.take())?.finish();
    const again = await mails.take();
    assert.equal(
      [[...(again?.value ?? [])], again?.contentType, again?.attempt],
      [[255, 0, 1], "text/x-mail", 1],
    );
    await again?.finish();
    assert.is(await scene().kv.count({ prefix: "mail/eu/failed/" }), 0);
  });

  scenario(
    "reasons, schedules and limits are text, and a retry keeps the options",
    async (scope) => {
      const ask = async (method: string, rest: string, body?: object) => {
        const { status, text } = await scene()
          .cluster.node(1)
          .ask(method, `/keyspaces/shop/v1/jobs/pay%2Feu${rest}`, {
            headers: { "Content-Type": "application/json" },
            ...(body && { body: JSON.stringify(body) }),
          });
        assert.ok(status < 300, text);
        return JSON.parse(text) as { job?: { token: string } };
      };
      await ask("POST", "", { value: "bill", id: "<i>a+b</i>", priority: 7, retry: [] });
      const { job } = await ask("POST", "/take", { wait: "10s" });
      await ask("POST", `/${job?.token}/back`, { error: "no <b>money</b>" });
      await ask("PUT", "/schedule?name=%3Cu%3Eyearly", {
        cron: "0 3 1 7 *",
        timeZone: "Europe/Rome",
        value: "sum",
      });
      await ask("PUT", "/limit", { max: 5, per: "1s" });
      await ask("POST", "/pause");
      const page = await opened(scope, "#queues?keyspace=shop");
      await linkIn(page, "1 failed in pay/eu").click();
      await page.getByText("This queue is paused and limited to 5 jobs in 1 s.").waitFor();
      await tableRow(page, /^<u>yearly sum 0 3 1 7 \* \(Europe\/Rome\) .*\(in /).waitFor();
      await pressInRow(page, /^<i>a\+b<\/i> bill no <b>money<\/b> .* 1 7 /, "Retry");
      await linkIn(page, "Due 1").click();
      await pressInRow(page, /^<i>a\+b<\/i> bill .*ago 0 7 /, "Delete…");
      await answerDialog(page, "Delete");
      await page.getByText("No job is due.").waitFor();
    },
  );

  scenario("each job of one id has its own row", async (scope) => {
    const jobs = scene().kv.jobs("{sync}");
    for (const value of ["older", "newer"]) {
      await jobs.add(value, { id: "sync", idUntil: "ended" });
      await (await jobs.take({ wait: "10s" }))?.fail("no");
    }
    const [older] = await Array.fromAsync(jobs.list("failed"));
    const page = await opened(scope, "#queues?keyspace=shop&name={sync}&show=failed");
    await pressInRow(page, /older/, "Delete…");
    await answerDialog(page, "Delete");
    await page.getByText(`Deleted job sync (${older?.uniqueId}).`).waitFor();
    await tableRow(page, /newer/).waitFor();
  });

  scenario("a job that was taken while the page asked is not deleted", async (scope) => {
    const page = await opened(scope, "#queues?keyspace=shop&name={resize}");
    await pressInRow(page, /picture/, "Delete…");
    const job = await scene().kv.jobs("{resize}").take();
    await answerDialog(page, "Delete");
    await page.getByText(/^Nothing was done, because job \w+ has changed meanwhile\.$/).waitFor();
    await job?.finish();
  });

  scenario("a failed call shows its error, and is retried and discarded", async (scope) => {
    const page = await opened(scope, "#objects?keyspace=shop");
    await linkIn(page, "show").waitFor();
    assert.equal(await page.locator("tbody td:first-child").allInnerTexts(), ["show"]);
    await linkIn(page, "1 failed in show").click();
    await pressInRow(
      page,
      /^hamlet alarm A10 print\("<b>A10<\/b>"\) Error: .* paper \(6 tries\) failed [\d.]+ min/,
      "Retry",
    );
    await page.getByText("No call has failed.").waitFor();
    await linkIn(page, "Waiting calls 4").click();
    await pressInRow(page, /^hamlet alarm A10 print\("<b>A10<\/b>"\) \d+ s ago /, "Discard…");
    await answerDialog(page, "Discard");
    await linkIn(page, "Waiting calls 3").waitFor();
    assert.is(await scene().kv.get("show///{show/hamlet}/alarm/A10"), undefined);
  });

  scenario("an object shows its state, rows and calls, and is deleted with them", async (scope) => {
    const { kv } = scene();
    const page = await opened(scope, "#objects?keyspace=shop&kind=show");
    await tableRow(page, /^<b>lear \{"sold":0\} /).waitFor();
    await linkIn(page, "hamlet").click();
    await page.getByRole("region", { name: "Value" }).getByText('"sold": 1').waitFor();
    await tableRow(page, /^alarm A11 release\("A11"\) in [\d.]+ min /).waitFor();
    await tableRow(
      page,
      /^message 5f2c5f2c refund\("A12",40\) Error: no such payment \(2 tries\) /,
    ).waitFor();
    await tableRow(page, /^message 9d419d41 account\/ada\.deposit\(40\) /).waitFor();
    await tableRow(page, /^deletion delete the object in 30 days/).waitFor();
    await page.getByRole("button", { name: "Next page of Rows" }).click();
    await linkIn(page, "A39").scrollIntoViewIfNeeded();
    await tableRow(page, /^A39 \{"user":"ada"/).waitFor();
    assert.is(await page.getByRole("region", { name: "Rows" }).getByRole("link").count(), 5);
    await page.getByRole("button", { name: "Previous page of Rows" }).click();
    await linkIn(page, "A10").waitFor();
    await page.getByRole("button", { name: "Delete object…" }).click();
    await page.getByLabel("Type hamlet to confirm").fill("hamlet");
    await answerDialog(page, "Delete");
    await page.getByText("Deleted show/hamlet.").waitFor();
    await page.getByText("This object has no stored state.").waitFor();
    const left = [];
    for await (const { key } of kv.list({ prefix: "show/" })) left.push(key);
    // Messages outlive an object.
    assert.equal(
      left.filter((key) => !/\/(?:message|outgoing)\//.test(key)),
      ["show/<b>lear"],
    );
  });

  scenario("an object without a content type is deleted, after a new count", async (scope) => {
    const { kv } = scene();
    await kv.put("cart/ada", '{"items":1}');
    await kv.put("cart/ada/lamp", "1");
    const page = await opened(scope, "#objects?keyspace=shop&kind=cart&id=ada");
    await page.getByRole("button", { name: "Delete object…" }).click();
    await page.getByText("1 key below cart/ada/").waitFor();
    await kv.put("cart/ada/desk", "1");
    await page.getByLabel("Type ada to confirm").fill("ada");
    await answerDialog(page, "Delete");
    await page.getByText(/nothing was deleted.* 2 keys below cart\/ada\//).waitFor();
    assert.is(await kv.count({ prefix: "cart/" }), 3);
    await answerDialog(page, "Delete");
    await page.getByText("Deleted cart/ada.").waitFor();
    assert.is(await kv.count({ prefix: "cart/" }), 0);
  });

  scenario("a failed job keeps the lines of its error, and its buttons in view", async (scope) => {
    const jobs = scene().kv.jobs("long/eu");
    const error = Array.from({ length: 30 }, (_, at) => `at step ${at}`).join("\n");
    await jobs.add("W".repeat(200), { id: "order-".repeat(40) });
    await (await jobs.take({ wait: "10s" }))?.fail(`${"W".repeat(200)}\n${error}`);
    const page = await opened(scope, "#queues?keyspace=shop&name=long/eu&show=failed");
    for (const width of [1280, 940, 400]) {
      await page.setViewportSize({ width, height: 720 });
      const button = await page.getByRole("button", { name: /^Delete/ }).boundingBox();
      const frame = await page.getByRole("region", { name: "Jobs" }).boundingBox();
      assert.ok(button && frame && button.x + button.width <= frame.x + frame.width, `${width} px`);
    }
    assert.match(await page.locator("td .error").innerText(), error);
  });

  scenario(
    "a token that may only read sees its queues and objects, and no button",
    async (scope) => {
      const { cluster } = scene();
      const made = (rights: object) => tokenWith(cluster.node(1), rights);
      cluster.token = await made({ admin: true });
      const page = await opened(scope, "");
      await logInWith(page, await made({ keyspaces: { seen: { read: ["show/", "mail/eu/"] } } }));
      const assertOnly = async (name: string): Promise<void> => {
        await linkIn(page, name).waitFor();
        assert.equal(await page.locator("tbody td:first-child").allInnerTexts(), [name]);
      };
      const assertNoButton = async (): Promise<void> => {
        assert.is(await page.getByRole("button", { name: /Retry|Delete|Discard/ }).count(), 0);
        assert.is(await page.getByRole("alert").filter({ hasText: /./ }).count(), 0);
      };
      await linkIn(page, "Queues").click();
      await assertOnly("mail/eu");
      await linkIn(page, "2 failed in mail/eu").click();
      await tableRow(page, /Dan/).waitFor();
      await assertNoButton();
      await linkIn(page, "Objects").click();
      await assertOnly("show");
      await linkIn(page, "show").click();
      await linkIn(page, "hamlet").click();
      await tableRow(page, /out of paper/).waitFor();
      await page.getByRole("region", { name: "Value" }).waitFor();
      await assertNoButton();
    },
  );
}

const found = browserPath();
if (found === null) {
  test("queues and objects in the console", () =>
    lacksProgram("no Chromium here (Debian: chromium)"));
} else {
  scenarios(found);
}

test.run();
