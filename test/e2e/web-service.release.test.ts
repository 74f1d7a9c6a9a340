/** The console of a service that runs its alarms, and with many jobs, many objects and large values. */

import type { Page } from "playwright-core";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { object, Refusal, serve } from "../../node/service/service.ts";
import { lacksProgram } from "../harness/skipped.ts";
import { Cluster } from "./cluster.ts";
import { scenario, type Scope, scopedTest, shared } from "./scope.ts";
import {
  answerDialog,
  browserPath,
  linkIn,
  openConsole,
  Pages,
  pressInRow,
  tableRow,
  startBrowser,
  visit,
} from "./web-page.ts";

const many = 100_000;
const contentType = "application/json";
let hasPaper = false;

const show = object(
  "show",
  { printed: 0 },
  {
    hold({ rows, alarms, expire }, seat: string) {
      rows.set(seat, "held");
      alarms.set(seat, { delay: "1h" }, "print");
      expire("7d");
    },
    order: ({ alarms }) => alarms.set("ticket", { delay: 100 }, "print"),
    print({ state, addJob }) {
      if (!hasPaper) throw new Refusal("the printer is out of paper");
      addJob("tickets", { number: ++state.printed });
    },
  },
  { sendsTo: ["tickets"] },
);

/** Calls `add` with `many` ids. Concurrent calls have no order, so those of the first two pages run one after the other. */
async function addMany(add: (id: string) => Promise<unknown>): Promise<void> {
  const ids = Array.from({ length: many }, (_, at) => String(at).padStart(6, "0"));
  for (const id of ids.splice(0, 60)) await add(id);
  while (ids.length > 0) await Promise.all(ids.splice(0, 1_000).map(add));
}

/** Returns a function that tells how many bytes the page has received since this call. */
async function meter(page: Page): Promise<() => Promise<number>> {
  await page.evaluate(() => performance.clearResourceTimings());
  return () =>
    page.evaluate(() =>
      (performance.getEntriesByType("resource") as PerformanceResourceTiming[]).reduce(
        (sum, each) => sum + each.decodedBodySize,
        0,
      ),
    );
}

function scenarios(path: string): void {
  const scene = shared(async (scope) => {
    const cluster = await Cluster.prepare(scope, { size: 1 });
    const service = await serve([show], {
      cluster: cluster.spec,
      dataDir: cluster.dataDirectory,
      id: 1,
      log: () => {},
    });
    scope.onEnd(() => service.stop());
    return {
      node: cluster.node(1),
      service,
      pages: await Pages.of(await startBrowser(scope, path)),
    };
  });
  const opened = (scope: Scope, view: string): Promise<Page> =>
    openConsole(scope, scene().pages, { node: scene().node, view });

  scenario(
    "an alarm that has failed is retried in the console, and the service runs it",
    async (scope) => {
      const hamlet = scene().service.get(show, "hamlet");
      const page = await opened(scope, "#objects?kind=show&id=hamlet");
      await page.getByText("This object has no stored state.").waitFor();
      await hamlet.hold("A1");
      await hamlet.order();
      await tableRow(page, /^deletion delete the object in 7 days/).waitFor();
      await tableRow(page, /^alarm ticket print\(\) .*out of paper.* failed /).waitFor();
      await page.getByText('"printed": 0').waitFor();
      // The parts above push the row out of sight, where its value is not read.
      await linkIn(page, "A1").scrollIntoViewIfNeeded();
      await tableRow(page, /^A1 "held" /).waitFor();
      hasPaper = true;
      await pressInRow(page, /^alarm ticket /, "Retry");
      await page.getByText('"printed": 1').waitFor();
      await pressInRow(page, /^alarm A1 /, "Discard…");
      await answerDialog(page, "Discard");
      await page.getByRole("heading", { name: "Alarms" }).waitFor({ state: "hidden" });
      await linkIn(page, "Queues").click();
      await linkIn(page, "tickets").click();
      await tableRow(page, / \{"number":1\} /).waitFor();
    },
  );

  scenario(
    "an object that is deleted in the console leaves no key, and begins anew",
    async (scope) => {
      const { service } = scene();
      const lear = service.get(show, "lear");
      await Promise.all(Array.from({ length: 1_200 }, (_, at) => lear.hold(`A${at}`)));
      await lear.print();
      const page = await opened(scope, "#objects?kind=show&id=lear");
      await page.getByRole("button", { name: "Delete object…" }).click();
      await page.getByLabel("Type lear to confirm").fill("lear");
      await answerDialog(page, "Delete");
      await page.getByText("Deleted show/lear.").waitFor();
      for (const prefix of ["show/lear", "show///{show/lear}"])
        assert.is(await service.kv.count({ prefix }), 0, prefix);
      await lear.hold("B1");
      await page.getByText('"printed": 0').waitFor();
    },
  );

  scenario("of 100 values of 1 MiB, the list of keys reads those in sight", async (scope) => {
    const { kv } = scene().service;
    for (let at = 100; at < 200; at++)
      await kv.put(`large/${at}`, new Uint8Array(1 << 20).fill(at % 2 ? 255 : 120));
    const page = await opened(scope, "#tokens");
    const received = await meter(page);
    await visit(page, "#keys?prefix=large/");
    await tableRow(page, /^100 x{80}… 1\.05 MB /).waitFor();
    await tableRow(page, /^107 (?:ff ){12}… 1\.05 MB /).waitFor();
    await linkIn(page, "199").scrollIntoViewIfNeeded();
    await tableRow(page, /^199 (?:ff ){12}… 1\.05 MB /).waitFor();
    await tableRow(page, /^150 … /).waitFor();
    const bytes = await received();
    assert.ok(bytes > 4e6 && bytes < 40e6, `${bytes} bytes`);
  });

  scopedTest(
    `views of ${many} jobs and ${many} objects read a small part of them`,
    async (scope) => {
      const { kv } = scene().service;
      await addMany((id) =>
        kv.jobs("video").add(`film ${id}`, { delay: id < "060000" ? 0 : "1h" }),
      );
      await addMany((id) => kv.put(`user/${id}`, `{"id":"${id}"}`, { contentType }));
      const job = await kv.jobs("video").take({ ttl: "30m" });
      scope.onEnd(() => job?.finish());
      const page = await opened(scope, "#tokens");
      // The time of a count depends on the machine. The deadline of the file remains.
      page.setDefaultTimeout(0);
      const received = await meter(page);
      await linkIn(page, "Queues").click();
      await linkIn(page, "59,999 due in video").waitFor();
      assert.is(await page.getByText("Large folders were not searched").count(), 0);
      await linkIn(page, "59,999 due in video").click();
      await linkIn(page, "Later 40,000").waitFor();
      await page.getByRole("button", { name: "Next page of Jobs" }).click();
      await tableRow(page, / film 000030 /).waitFor();
      await linkIn(page, "Taken 1").click();
      await tableRow(page, / film 000000 in /).waitFor();
      await linkIn(page, "Objects").click();
      await linkIn(page, "user").click();
      await page.getByRole("button", { name: "Next page of Objects" }).click();
      await tableRow(page, /^000025 \{"id":"000025"\} /).waitFor();
      await page.getByRole("searchbox").fill("09999");
      await page.keyboard.press("Enter");
      await linkIn(page, "099999").waitFor();
      const bytes = await received();
      assert.ok(bytes < 5e6, `${bytes} bytes`);
    },
  );
}

const found = browserPath();
if (found === null) {
  test("the console of a service", () => lacksProgram("no Chromium here (Debian: chromium)"));
} else {
  scenarios(found);
}

test.run();
