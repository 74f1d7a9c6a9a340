/** Streams in the console, and the links that lead to them, on three nodes and in a keyspace with shards. */

import type { Locator, Page } from "playwright-core";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { bytes, json, text } from "../../client/client.ts";
import { lacksProgram } from "../harness/skipped.ts";
import { Cluster } from "./cluster.ts";
import { createKeyspaceAt } from "./keyspaces.ts";
import { scenario, type Scope, shared } from "./scope.ts";
import { clientAt, tokenWith } from "./web-data.ts";
import {
  answerDialog,
  browserPath,
  button,
  cutNetwork,
  findingsOf,
  linkIn,
  logInWith,
  openConsole,
  Pages,
  search,
  startBrowser,
  tableRow,
  visit,
} from "./web-page.ts";

const addressOf = (view: string, parameters: Record<string, string> = {}): string =>
  `#${view}?${new URLSearchParams({ keyspace: "shop", ...parameters }).toString()}`;

const joined = (page: Page): Locator => page.getByRole("region", { name: "Text of this page" });
const messages = (page: Page): Promise<string[]> => page.locator("summary").allInnerTexts();
const message = (page: Page, start: string): Locator =>
  page.locator("summary").getByText(start, { exact: true });
const names = (page: Page): Promise<string[]> =>
  page.locator("tbody td:first-child").allInnerTexts();

async function assertUsable(page: Page): Promise<void> {
  for (const width of [1280, 320]) {
    await page.setViewportSize({ width, height: 720 });
    assert.equal(await findingsOf(page), []);
    assert.is(await page.evaluate(() => document.documentElement.scrollWidth), width);
  }
}

function scenarios(path: string): void {
  const scene = shared(async (scope) => {
    const [cluster, browser] = await Promise.all([Cluster.start(scope), startBrowser(scope, path)]);
    const node = cluster.node(1);
    await createKeyspaceAt(node, { name: "shop", shards: 2 });
    return { cluster, node, kv: clientAt(scope, node, "shop"), pages: await Pages.of(browser) };
  });
  const opened = (scope: Scope, view: string): Promise<Page> =>
    openConsole(scope, scene().pages, { node: scene().node, view });

  scenario("the streams of all shards are listed in pages, and are searched", async (scope) => {
    const all = Array.from({ length: 30 }, (_, at) => `chats/${at + 10}`);
    await Promise.all(all.map((name) => scene().kv.stream(name, json(), { ttl: "1h" }).create()));
    const page = await opened(scope, "#streams");
    await page.getByText("There are no streams here.").waitFor();
    await visit(page, addressOf("streams"));
    await tableRow(page, /^chats\/10 Open application\/json in .*, if unused$/).waitFor();
    assert.equal(await names(page), all.slice(0, 25));
    await assertUsable(page);
    await button(page, "Next page of Streams").click();
    await linkIn(page, "chats/39").waitFor();
    assert.equal(await names(page), all.slice(25));
    await search(page, "Only names that contain", "S/2");
    await linkIn(page, "chats/20").waitFor();
    assert.equal(await names(page), all.slice(10, 20));
    await search(page, "Go to a stream", "a/../b");
    await page.getByText(/has the segment \. or \.\./).waitFor();
  });

  scenario("a stream is followed, paused and deleted, and its text stays text", async (scope) => {
    const name = "<b>ä+&#?%2F/x";
    const [chat, page] = [
      scene().kv.stream(name),
      await opened(scope, addressOf("streams", { name })),
    ];
    await page.getByText("There is no such stream.").waitFor();
    await chat.append("<i>one ");
    await message(page, '"<i>one "').waitFor();
    await button(page, "Pause").click();
    await page.getByText("Paused.").waitFor();
    await chat.append("two");
    await chat.close();
    await page.getByText("Closed", { exact: true }).waitFor();
    assert.equal(await messages(page), ['"<i>one "']);
    await button(page, "Continue").click();
    await joined(page).getByText("<i>one two").waitFor();
    assert.equal(await messages(page), ['"two"', '"<i>one "']);
    await assertUsable(page);

    await button(page, `Delete… stream ${name}`).click();
    await chat.delete();
    await chat.append("another");
    await answerDialog(page, "Delete");
    await page.getByText(/^Nothing was done, because stream .* has changed/).waitFor();
    await message(page, '"another"').waitFor();
    await scene().kv.put(name, "a key");
    await button(page, `Delete… stream ${name}`).click();
    await answerDialog(page, "Delete");
    await page.getByText(`Deleted stream ${name}.`).waitFor();
    assert.equal(await chat.delete(), { deleted: false });
    assert.ok(await scene().kv.get(name));
  });

  scenario("a view says how old its messages are, and keeps no stream alive", async (scope) => {
    const stream = scene().kv.stream("brief", json(), { ttl: "10s" });
    const page = await opened(scope, addressOf("streams", { name: stream.name }));
    await stream.append(1);
    await message(page, "1").waitFor();
    const restore = await cutNetwork(scope, page);
    await page.getByText("The data below is from").waitFor();
    await restore();
    await page.getByText("There is no such stream.").waitFor();
  });

  scenario("a long stream is read in pages from either end", async (scope) => {
    const log = scene().kv.stream("log", text);
    for (let at = 0; at < 230; at += 10)
      await Promise.all(
        Array.from({ length: 10 }, (_, nth) => log.appending(`${at + nth}\n`).commit()),
      );
    const page = await opened(scope, addressOf("streams", { name: "log" }));
    const numbers = async (last: string): Promise<number[]> => {
      await message(page, last).waitFor();
      return (await messages(page)).map(Number);
    };
    const from = (first: number, length: number) => Array.from({ length }, (_, at) => first + at);
    assert.equal(await numbers("229"), from(130, 100).toReversed());
    await log.append("230\n");
    assert.equal(await numbers("230"), from(131, 100).toReversed());
    await button(page, "Next page of Appends").click();
    assert.equal(await numbers("31"), from(31, 100).toReversed());
    await linkIn(page, "Oldest first").click();
    assert.equal(await numbers("0"), from(0, 100));
    await button(page, "Next page of Appends").click();
    assert.equal(await numbers("199"), from(100, 100));
  });

  scenario("bytes, long numbers and large messages are shown as stored", async (scope) => {
    const { kv, node } = scene();
    await kv.stream("frames", bytes).append(Uint8Array.of(255, 0, 1));
    const page = await opened(scope, addressOf("streams", { name: "frames" }));
    await message(page, "ff 00 01").click();
    await page.locator("pre.Bytes").getByText("000000  ff 00 01").waitFor();
    const headers = { "Content-Type": "application/json" };
    const body = "[12345678901234567890,2]";
    await node.ask("PUT", "/keyspaces/shop/v1/stream/numbers", { headers, body });
    await visit(page, addressOf("streams", { name: "numbers" }));
    await message(page, body).waitFor();

    for (const letter of "abc") await kv.stream("large").append(`${letter.repeat(900_000)}end`);
    let reads = 0;
    page.on(
      "request",
      (request) => (reads += Number(request.url().includes("/appends?name=large"))),
    );
    await visit(page, addressOf("streams", { name: "large" }));
    await tableRow(page, / 900 kB "c+…/).waitFor();
    assert.ok((await messages(page)).length < 3, "a page is limited by its bytes");
    for (const _ of [1, 2]) await page.waitForResponse(/\/v1\/streams\?name=large/);
    assert.is(reads, 1);
    await page.locator("summary").first().click();
    await button(page, "Show all 900 kB").click();
    assert.is((await page.locator("details pre").textContent())?.length, 900_005);
  });

  scenario("a job and its output link to each other, through a restart", async (scope) => {
    const { kv } = scene();
    const [jobs, reply] = [
      kv.jobs("{ai}/questions"),
      kv.stream("{ai}/replies/q1", json<string>(), { ttl: "1h" }),
    ];
    const id = "q/1 ä";
    await jobs.add("why?", { id, output: reply, retry: [1] });
    await jobs.add("who?", { id: "q2", output: kv.stream("{ai}/replies/q2"), delay: "1h" });
    const page = await opened(scope, addressOf("queues", { name: jobs.name, job: id }));
    await linkIn(page, reply.name).click();
    await page.getByText("It has no messages.").waitFor();
    await page.getByText("1 h after it closes").waitFor();
    let tries = 0;
    const worker = jobs.work(
      (job) =>
        job.step("answer", async () => {
          const output = await job.output(reply);
          if (++tries > 1) return void output.write("It is 42.");
          void output.write("wrong");
          await joined(page).getByText("wrong").waitFor();
          throw new Error("again");
        }),
      { onError: () => {} },
    );
    scope.onEnd(() => worker.stop());
    await page.getByText("Closed", { exact: true }).waitFor();
    assert.equal([tries, await messages(page)], [2, ['"It is 42."']]);
    await linkIn(page, id).click();
    await page.locator(".facts b").getByText("Finished").waitFor();
    await linkIn(page, reply.name).waitFor();
    await jobs.cancel(id, { finished: true });
    await linkIn(page, "Search the streams").click();
    await page.getByText("Only the outputs of job").waitFor();
    await linkIn(page, reply.name).waitFor();
    assert.equal(await names(page), [reply.name]);
  });

  scenario("Search, Go to and a missing key point to a stream of that name", async (scope) => {
    const name = "replies/q1";
    await scene().kv.stream(name).append("hello");
    const page = await opened(scope, addressOf("key", { name }));
    await page.getByText("A stream has this name").getByRole("link").click();
    await message(page, '"hello"').waitFor();
    for (const [field, typed] of [
      ["Search all keys", "LIES/q1"],
      ["Go to a key or folder", name],
    ] as const) {
      await visit(page, addressOf("keys"));
      await search(page, field, typed);
      await page.getByText("Streams that match").getByRole("link", { name, exact: true }).waitFor();
    }
  });

  scenario("a narrow token sees only its streams, and deletes only its own", async (scope) => {
    const { cluster, node, kv } = scene();
    for (const name of ["a/1", "b/1", "c/1"]) await kv.stream(name).append(name);
    await kv.jobs("{x}/jobs").add("", { id: "j", output: kv.stream("{x}/secret") });
    await kv.jobs("{x}/secret").add("", { id: "k", output: kv.stream("{x}/jobs/out") });
    cluster.token = await tokenWith(node, { admin: true });
    const page = await opened(scope, "");
    const shop = { read: ["a/", "{x}/jobs/"], write: ["c/"] };
    await logInWith(page, await tokenWith(node, { keyspaces: { shop } }));
    await linkIn(page, "Streams").click();
    await linkIn(page, "c/1").waitFor();
    assert.equal(await names(page), ["a/1", "c/1", "{x}/jobs/out"]);
    await linkIn(page, "{x}/jobs/out").click();
    await page.getByText("k in {x}/secret").waitFor();
    assert.is(await page.locator(".facts a").count(), 0);
    assert.is(await page.getByRole("button", { name: /Delete/ }).count(), 0);
    await visit(page, addressOf("queues", { name: "{x}/jobs", job: "j" }));
    await page.getByText("{x}/secret").waitFor();
    assert.is(await page.locator(".facts a").count(), 0);
    await visit(page, addressOf("streams", { name: "c/1" }));
    await button(page, "Delete… stream c/1").click();
    await answerDialog(page, "Delete");
    await page.getByText("Deleted stream c/1.").waitFor();
    assert.is(await page.getByRole("alert").filter({ hasText: /./ }).count(), 0);
  });
}

const found = browserPath();
if (found === null) {
  test("streams in the console", () => lacksProgram("no Chromium here (Debian: chromium)"));
} else {
  scenarios(found);
}

test.run();
