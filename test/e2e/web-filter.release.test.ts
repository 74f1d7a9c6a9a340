/** The filter of Keys in the console, on three nodes and in a keyspace with shards. */

import type { Locator, Page } from "playwright-core";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { lacksProgram } from "../harness/skipped.ts";
import { Cluster } from "./cluster.ts";
import { createKeyspaceAt } from "./keyspaces.ts";
import { scenario, type Scope, shared } from "./scope.ts";
import { until } from "./wait.ts";
import { addJobsAndObjects, clientAt, fillFolder, tokenWith } from "./web-data.ts";
import {
  browserPath,
  button,
  cutNetwork,
  findingsOf,
  linkIn,
  logInWith,
  openConsole,
  Pages,
  startBrowser,
  tableRow,
  visit,
} from "./web-page.ts";

type Row = readonly [field: string, operator: string, type: string, value: string];

function addressOf(prefix: string, rows: readonly Row[] = [], more = {}): string {
  const parts = rows.flatMap((row, at) =>
    ["field", "operator", "type", "value"].map((name, nth) => [`${name}${at}`, row[nth] ?? ""]),
  );
  const all = { keyspace: "shop", prefix, show: "values", ...Object.fromEntries(parts), ...more };
  return `#keys?${new URLSearchParams(all as Record<string, string>).toString()}`;
}

const condition = (page: Page, at: number): Locator =>
  page.getByRole("group", { name: "Condition" }).nth(at);

async function fill(page: Page, at: number, [field, operator, type, value]: Row): Promise<void> {
  const input = (name: string): Locator => condition(page, at).getByLabel(name, { exact: true });
  await input("Field").fill(field);
  await input("Operator").selectOption(operator);
  await input("Type").selectOption(type);
  await input("Value").fill(value);
}

async function keysAre(page: Page, ...keys: readonly (string | number)[]): Promise<void> {
  const shown = (): Promise<string[]> => page.locator("tbody td:first-child").allInnerTexts();
  await until(`the keys are ${keys.join()}`, 20_000, async () => {
    return (await shown()).join() === keys.join();
  });
}

const from = (first: number, length: number, step = 1): number[] =>
  Array.from({ length }, (_, at) => first + step * at);

const alert = (page: Page, text: string | RegExp): Locator =>
  page.getByRole("alert").filter({ hasText: text });

async function assertUsable(page: Page): Promise<void> {
  for (const width of [320, 1280]) {
    await page.setViewportSize({ width, height: 720 });
    assert.is(await page.evaluate(() => document.documentElement.scrollWidth), width);
  }
  assert.equal(await findingsOf(page), []);
}

/** Returns a function that waits for two polls of the page, and then counts the queries so far. */
function queryCounter(page: Page): () => Promise<number> {
  let count = 0;
  page.on("request", (request) => (count += Number(request.url().includes("/v1/query"))));
  return async () => {
    for (const _ of [1, 2]) await page.waitForResponse(/\/v1\/(?:tokens\/self|query)/);
    return count;
  };
}

function scenarios(path: string): void {
  const scene = shared(async (scope) => {
    const [cluster, browser] = await Promise.all([Cluster.start(scope), startBrowser(scope, path)]);
    const node = cluster.node(1);
    await createKeyspaceAt(node, { name: "shop", shards: 2 });
    const kv = clientAt(scope, node, "shop");
    const orderOf = (id: number): object => ({
      state: id % 10 === 0 ? "refunded" : "paid",
      total: 100 - id,
      address: { city: id < 20 ? "Oslo" : "Lima" },
      tags: id === 11 ? ["gift"] : [],
      isSent: id !== 12,
      ...(id === 13 && { note: "call first" }),
    });
    await Promise.all(from(10, 30).map((id) => kv.put(`order/${id}`, JSON.stringify(orderOf(id)))));
    return { cluster, node, kv, pages: await Pages.of(browser) };
  });
  const opened = (scope: Scope, view: string): Promise<Page> =>
    openConsole(scope, scene().pages, { node: scene().node, view });

  scenario("values of all shards are paged, sorted and filtered, and Back works", async (scope) => {
    const page = await opened(scope, "#keys?keyspace=shop&prefix=order/");
    await linkIn(page, "Filter").click();
    await tableRow(page, /^10 "refunded" 90 "Oslo" \[\] true$/).waitFor();
    await keysAre(page, ...from(10, 25));
    await linkIn(page, "total").click();
    await keysAre(page, ...from(39, 25, -1));
    await button(page, "Next page of Values").click();
    await keysAre(page, ...from(14, 5, -1));
    await linkIn(page, "12").click();
    await button(page, "Edit").waitFor();
    await page.goBack();
    await keysAre(page, ...from(14, 5, -1));
    await linkIn(page, "total").click();
    await keysAre(page, ...from(10, 25));
    assert.is(await page.locator("[aria-sort=descending]").innerText(), "total");

    await fill(page, 0, ["state", "equals", "text", "refunded"]);
    await button(page, "Add a row").click();
    await fill(page, 1, ["total", "lt", "number", "85"]);
    await page.keyboard.press("Enter");
    await keysAre(page, 20, 30);
    await page.getByText("Scanned 30 keys for this page, without an index.").waitFor();
    await assertUsable(page);
    await page.reload();
    await keysAre(page, 20, 30);
    await condition(page, 1).getByRole("button", { name: "Remove" }).click();
    await button(page, "Find").click();
    await keysAre(page, 10, 20, 30);
    await page.goBack();
    await keysAre(page, 20, 30);
    assert.is(await condition(page, 1).getByLabel("Type").inputValue(), "number");
  });

  scenario("each operator selects its values", async (scope) => {
    const page = await opened(scope, "");
    const cases: readonly (readonly [Row, ...number[]])[] = [
      [["state", "not", "text", "paid"], 10, 20, 30],
      [["total", "lte", "number", "62"], 38, 39],
      [["total", "gt", "number", "89"], 10],
      [["total", "gte", "number", "89"], 10, 11],
      [["address.city", "startsWith", "text", "Os"], ...from(10, 10)],
      [["KEY", "endsWith", "text", "7"], 17, 27, 37],
      [["state", "contains", "text", "fund"], 10, 20, 30],
      [["tags", "has", "text", "gift"], 11],
      [["isSent", "equals", "boolean", "false"], 12],
      [["note", "isNotNull", "", ""], 13],
      [["note", "isNull", "", ""], 10, 11, 12, ...from(14, 22)],
    ];
    for (const [row, ...keys] of cases) {
      await visit(page, addressOf("order/", [row]));
      await keysAre(page, ...keys);
    }
  });

  scenario("the chosen type counts, and wrong input sends no query", async (scope) => {
    const values = { number: 7, text: "7", empty: "", quoted: '"7"' };
    for (const [key, n] of Object.entries(values))
      await scene().kv.put(`typed/${key}`, JSON.stringify({ n }));
    const page = await opened(scope, "");
    for (const [type, typed, key, said] of [
      ["number", "7", "number", "the number 7"],
      ["text", "7", "text", 'the text "7"'],
      ["text", "", "empty", 'the text ""'],
      ["text", '"7"', "quoted", String.raw`the text "\"7\""`],
    ] as const) {
      await visit(page, addressOf("typed/", [["n", "equals", type, typed]]));
      await keysAre(page, key);
      await page.getByText(`Where n equals ${said}.`).waitFor();
    }
    for (const [row, said] of [
      [["n", "equals", "number", ""], "enter a number"],
      [["n", "equals", "number", "1,500"], "enter a number"],
      [["n", "equals", "number", "1e999"], "enter a number"],
      [["n", "equals", "boolean", "yes"], "enter true or false"],
      [["n", "contains", "number", "7"], "must have the type Text"],
      [["n", "equals", "", "7"], "Choose the type"],
      [["n", "constructor", "text", "7"], "Choose an operator"],
      [["", "equals", "text", "7"], "Enter a field"],
      [["NOT", "equals", "text", "7"], "queries reserve it"],
    ] as const) {
      await visit(page, addressOf("typed/", [row]));
      await alert(page, said).waitFor();
      assert.is(await page.locator("table").count(), 0);
    }
    await visit(page, addressOf("typed/", [["n", "equals", "number", "9007199254740993"]]));
    await alert(page, "beyond 2^53").waitFor();
  });

  scenario("a field gets the type of its shown values, unless one was chosen", async (scope) => {
    const page = await opened(scope, addressOf("order/"));
    await keysAre(page, ...from(10, 25));
    const input = (name: string): Locator => condition(page, 0).getByLabel(name, { exact: true });
    const typeAfter = async (field: string): Promise<string> => {
      await input("Field").fill(field);
      return input("Type").inputValue();
    };
    assert.is(await typeAfter("isSent"), "boolean");
    assert.is(await typeAfter("address.city"), "text");
    assert.is(await typeAfter("total"), "number");
    await input("Operator").selectOption("contains");
    assert.is(await input("Type").inputValue(), "text");
    await input("Operator").selectOption("gt");
    await input("Value").fill("88");
    await button(page, "Find").click();
    await keysAre(page, 10, 11);
    await input("Type").selectOption("text");
    assert.is(await typeAfter("isSent"), "text");
  });

  scenario("a text without a match is offered as a number or a boolean", async (scope) => {
    const page = await opened(scope, addressOf("order/", [["total", "gt", "text", "88"]]));
    await linkIn(page, "Try: total is greater than the number 88").waitFor();
    await assertUsable(page);
    await linkIn(page, "Try: total is greater than the number 88").click();
    await keysAre(page, 10, 11);
    const rows: Row[] = [
      ["state", "equals", "text", "paid"],
      ["KEY", "gt", "text", "1"],
      ["state", "contains", "text", "1"],
      ["isSent", "equals", "text", "false"],
    ];
    await visit(page, addressOf("order/", rows));
    await page.getByText("No JSON object matches.").waitFor();
    const offers = page.getByRole("link", { name: "Try: " });
    assert.equal(await offers.allInnerTexts(), ["Try: isSent equals the boolean false"]);
  });

  scenario("odd names, long numbers and large values are shown as stored", async (scope) => {
    const { kv } = scene();
    const odd = `{"<b>&x=":"<img src=x>","a.b":1,"KEY":2,"__proto__":12345678901234567890,"\\ud800":3}`;
    await kv.put("odd/<i>", odd);
    await kv.put("odd/old", '["kv:version",2,{"<b>&x=":"<a>"}]');
    await kv.put("odd/plain", "no JSON");
    const page = await opened(scope, addressOf("odd/"));
    await tableRow(page, /^<i> "<img src=x>" 1 2 12345678901234567890 3$/).waitFor();
    const heads = ["Key", "<b>&x=", '"a.b"', '"KEY"', "__proto__", String.raw`"\ud800"`];
    assert.equal(await page.locator("th").allInnerTexts(), heads);
    assert.equal(await page.locator("th a").allInnerTexts(), ["Key", "<b>&x=", "__proto__"]);
    await linkIn(page, "<b>&x=").click();
    await keysAre(page, "old", "<i>");
    await visit(page, addressOf("odd/", [["__proto__", "gt", "number", "0"]]));
    await keysAre(page, "<i>");

    await kv.put("deep/a", `{"n":1,"list":${"[".repeat(50_000)}${"]".repeat(50_000)}}`);
    await visit(page, addressOf("deep/"));
    await tableRow(page, /^a 1 (?:\(too many levels\)|\[+…)$/).waitFor();

    const wide = Object.fromEntries(from(0, 22).map((at) => [`f${at}`, at]));
    for (const at of from(0, 10))
      await kv.put(`large/${at}`, JSON.stringify({ text: "x".repeat(900_000), ...wide }));
    await visit(page, addressOf("large/"));
    await keysAre(page, ...from(0, 5));
    await page.getByText("The table omits 3 fields.").waitFor();
    await button(page, "Next page of Values").click();
    await keysAre(page, ...from(5, 5));
  });

  scenario("the table has no data of queues and no internal key of an object", async (scope) => {
    await addJobsAndObjects(scope, scene().node);
    const rows = [["KEY", "startsWith", "text", "show/hamlet/"] as const];
    const page = await opened(scope, addressOf("", rows, { keyspace: "default" }));
    await linkIn(page, "show/hamlet/A10").waitFor();
    await visit(page, addressOf("", [["user", "isNull", "", ""]], { keyspace: "default" }));
    await keysAre(page, "account/ada", "show/<b>lear", "show/hamlet");
  });

  scenario("a rejection names the index, is not repeated, and ends with it", async (scope) => {
    const page = await opened(scope, "#keys");
    const queries = queryCounter(page);
    const rows = [["total", "equals", "number", "77"] as const];
    await visit(page, addressOf("order/", rows, { scanMax: "5" }));
    const command = await alert(page, "raise the scan limit").locator("code").innerText();
    assert.match(command, /^kv index create .*order\/ total/);
    assert.match(command, "--keyspace shop");
    await assertUsable(page);
    assert.is(await queries(), 1);
    await scene().node.ask("PUT", "/keyspaces/shop/v1/indexes?prefix=order/&fields=total");
    await visit(page, "#keys?keyspace=shop&prefix=order/&fields=total");
    await page.getByText("Found 30 keys.").waitFor();
    await page.goBack();
    await keysAre(page, 23);
    await page.getByText("Scanned 1 key for this page, with the index by total.").waitFor();
  });

  scenario("a short scan follows changes, and a long one shows its age", async (scope) => {
    const { node } = scene();
    await node.mustPut("many/a", '{"n":1}');
    const address = addressOf("many/", [["n", "gt", "number", "0"]], { keyspace: "default" });
    const page = await opened(scope, address);
    await keysAre(page, "a");
    const age = page.getByText("The data below is from");
    const restore = await cutNetwork(scope, page);
    await age.waitFor();
    await restore();
    await fillFolder(node, "many/", 5_125);
    await button(page, "Find").click();
    await page.getByText("An index by n would shorten the scan.").waitFor();
    const queries = queryCounter(page);
    await node.mustPut("many/b", '{"n":2}');
    await age.waitFor();
    assert.is(await queries(), 0);
    await keysAre(page, "a");
    await button(page, "Refresh").click();
    await keysAre(page, "a", "b");
    await age.waitFor({ state: "detached" });

    await visit(page, addressOf("order/", [["state", "equals", "text", "lost"]]));
    await page.getByText("No JSON object matches.").waitFor();
    await scene().kv.put("order/99", '{"state":"lost"}');
    await keysAre(page, 99);
  });

  scenario("a narrow token filters each of its prefixes, and no other", async (scope) => {
    const { cluster, node } = scene();
    cluster.token = await tokenWith(node, { admin: true });
    const rows = [["state", "equals", "text", "refunded"] as const];
    const page = await opened(scope, addressOf("", rows));
    const shop = { read: ["order/2", "typed/"] };
    await logInWith(page, await tokenWith(node, { keyspaces: { shop } }));
    await page.getByText("The token may read only some of these keys.").waitFor();
    await linkIn(page, "order/2").click();
    await keysAre(page, 20);
    assert.is(await alert(page, /./).count(), 0);
    await visit(page, addressOf("odd/"));
    await alert(page, /may not|lacks|right/).waitFor();
  });
}

const found = browserPath();
if (found === null) {
  test("the filter of Keys", () => lacksProgram("no Chromium here (Debian: chromium)"));
} else {
  scenarios(found);
}

test.run();
