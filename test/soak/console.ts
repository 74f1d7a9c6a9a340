/**
 * Pictures of every view of the console, in light, in dark and on a phone, for people to look at. `console.png` and `light-finished-job.png` are the
 * pictures of the manual, before `pngquant --quality 80-95` makes them smaller.
 */

import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Browser, Page } from "playwright-core";
import { largeLayout } from "../console/large-layout.ts";
import { Cluster, type ClusterNode } from "../e2e/cluster.ts";
import { createKeyspaceAt, outcomeAt } from "../e2e/keyspaces.ts";
import type { Scope } from "../e2e/scope.ts";
import { pauseFor } from "../e2e/wait.ts";
import {
  addHeldUpGroup,
  addJobsAndObjects,
  addRefundedOrder,
  addStuckOrder,
} from "../e2e/web-data.ts";
import { browserPath, openConsole, Pages, showLayout, startBrowser } from "../e2e/web-page.ts";
import { run } from "./run.ts";

const json = { "Content-Type": "application/json" };
/** The charts of the first view have a point every two seconds. */
const loadMs = 40_000;

const hows: Readonly<Record<string, Parameters<typeof Pages.of>[1]>> = {
  light: { viewport: { width: 1200, height: 800 }, colorScheme: "light" },
  dark: { viewport: { width: 1200, height: 800 }, colorScheme: "dark" },
  phone: { viewport: { width: 390, height: 800 }, colorScheme: "light", deviceScaleFactor: 2 },
};

const manual = { viewport: { width: 1200, height: 640 }, deviceScaleFactor: 2 };

const longKey = `telemetry/eu/${"device-7f3a9c1e5b2d4f60/".repeat(3)}temperature-of-the-second-circuit`;

const press =
  (name: string) =>
  (page: Page): Promise<void> =>
    page.getByRole("button", { name }).first().click();

const ask =
  (name: string) =>
  async (page: Page): Promise<void> => {
    await press(name)(page);
    await page.getByRole("dialog").waitFor();
  };

/** Runs in the page. */
const isRead = (): boolean => !/^(?:Reading)?…$/m.test(document.body.innerText);

/** Each picture: the address of its view, and what is done there first. */
const pictures: readonly (readonly [
  name: string,
  view: string,
  before?: (page: Page) => Promise<void>,
])[] = [
  ["keyspaces", "#keyspaces"],
  ["in-keyspace", "#keys?keyspace=mail"],
  ["keys", "#keys"],
  ["folder", "#keys?prefix=shop/orders/"],
  ["index", "#keys?prefix=shop/orders/&fields=customer,total"],
  [
    "filter",
    "#keys?prefix=shop/orders/&show=values&field0=customer&operator0=equals&type0=text&value0=Ada&sort=total",
  ],
  ["search", "#keys?find=o"],
  ["json", "#key?name=shop/orders/1001"],
  ["long-key", `#key?name=${longKey}`],
  ["delete", "#key?name=shop/orders/1001", ask("Delete…")],
  ["delete-folder", "#keys?prefix=shop/orders/", ask("Delete folder…")],
  ["editor", "#key?name=shop/orders/1001", press("Edit")],
  ["bytes", "#key?name=shop/logo"],
  ["missing-key", "#key?name=nothing"],
  ["new-key", "#key?new=yes&name=shop/"],
  [
    "conflict",
    "#key?new=yes&name=motd",
    async (page) => {
      await press("Save")(page);
      await page.getByText("Nothing was written.").waitFor();
    },
  ],
  ["versions", "#versions?name=visits/1"],
  ["changes", "#changes", (page) => page.getByRole("row").nth(5).waitFor()],
  ["kinds", "#objects"],
  ["objects", "#objects?kind=show"],
  ["waiting-calls", "#objects?kind=show&show=waiting"],
  ["failed-calls", "#objects?kind=show&show=failed"],
  ["object", "#objects?kind=show&id=hamlet"],
  ["delete-object", "#objects?kind=show&id=hamlet", ask("Delete object…")],
  ["queues", "#queues"],
  ["due-jobs", "#queues?name=mail/eu"],
  ["taken-jobs", "#queues?name=mail/eu&show=taken"],
  ["failed-jobs", "#queues?name=mail/eu&show=failed"],
  ["missing-job", "#queues?name=mail/eu&job=none"],
  ["job", "#queues?name={shop}/orders&job=order:41"],
  [
    "job-steps",
    "#queues?name={shop}/orders&job=order:41&",
    async (page) => {
      await page.getByText("box of tea").waitFor();
      for (const summary of await page.locator("summary").all()) await summary.click();
    },
  ],
  ["finished-jobs", "#queues?name={shop}/orders&show=finished"],
  ["finished-job", "#queues?name={shop}/orders&job=order:40"],
  ["waiting-jobs", "#queues?name=hooks"],
  ["held-up-groups", "#queues?name=hooks&show=groups"],
  [
    "waiting-job",
    "#queues?name=hooks&job=hook:7 second",
    (page) => page.getByText("503").waitFor(),
  ],
  ["holding-job", "#queues?name=hooks&job=hook:7"],
  ["streams", "#streams"],
  ["stream", "#streams?name=replies/q1"],
  ["series", "#series?from=-1d"],
  ["locks", "#locks"],
  ["revoke-lease", "#locks", ask("Revoke…")],
  ["tokens", "#tokens"],
  ["revoke-token", "#tokens", ask("Revoke…")],
  [
    "outage",
    "#keys?prefix=shop/",
    async (page) => {
      await page.route(/\/v1\/kv\?/, (route) => route.abort(), { times: 1 });
      await page.getByText("The data below is from").waitFor();
    },
  ],
  ["shortcuts", "#keys", press("Keyboard shortcuts")],
  [
    "many-shards",
    "#tokens",
    async (page) => {
      await showLayout(page, largeLayout());
      await page.getByText("Zone a").waitFor();
    },
  ],
];

async function fill(node: ClusterNode): Promise<void> {
  const order = { customer: "Ada", paid: true, total: 41.5, items: [{ name: "lamp", count: 2 }] };
  for (let id = 1001; id < 1013; id++) {
    const body = JSON.stringify({ id, ...order });
    await node.put(`shop/orders/${id}`, body, { headers: json });
  }
  await node.put(
    "shop/logo",
    Uint8Array.from({ length: 200 }, (_, at) => (at * 37) % 256),
  );
  await node.ask("PUT", "/v1/indexes?prefix=shop/orders/&fields=customer,total");
  await node.put("shop/currency", "EUR");
  await node.put("sessions/ada", "signed in", { headers: { "X-TTL": "1800" } });
  await node.put("motd", "Good morning");
  await node.put(longKey, "21.4");
  const take = (path: string, body: object) =>
    node.ask("POST", path, { headers: json, body: JSON.stringify(body) });
  const lease = (await take("/v1/leases", { ttl: "10m" })).json()["id"] as number;
  for (const name of ["web-1", "web-2"]) {
    await node.ask("PUT", `/v1/kv/up%2F${name}?lease=${lease}`, { body: "1" });
  }
  const minuteMs = 60_000;
  const times = Array.from({ length: 300 }, (_, at) => ({
    at,
    time: Date.now() - at * 5 * minuteMs,
  }));
  const waves = times.map(({ at, time }) => ({
    time,
    value: 2 + Math.sin(at / 20) + (at % 7) / 10,
  }));
  await take("/v1/series", { values: waves.map((each) => ({ name: "cpu/web1", ...each })) });
  const visits = times.map(({ at, time }) => ({ time, value: (at * 31) % 17, count: true }));
  await take("/v1/series", { values: visits.map((each) => ({ name: "visits", ...each })) });
  await take("/v1/keyspaces", { name: "mail", maxBytes: "1MB" });
  await take("/v1/keyspaces", { name: "cache", replicas: 1 });
  await node.ask("PUT", "/keyspaces/mail/v1/kv/inbox/ada", { body: new Uint8Array(400_000) });
  await take("/v1/locks/deploy", { ttl: "10m" });
  await take("/v1/elections/scheduler", { ttl: "10m", value: "10.0.0.7:9000" });
}

async function firstToken(cluster: Cluster): Promise<string> {
  const make = async (name: string, rights: object, ttl: string): Promise<string> => {
    const body = JSON.stringify({ name, rights, ttl });
    const answer = await cluster.node(1).ask("POST", "/v1/tokens", { headers: json, body });
    return String(answer.json()["token"]);
  };
  cluster.token = await make("ops", { admin: true }, "365d");
  await make("shop", { write: ["shop/"], read: ["sessions/"] }, "90d");
  await make("prometheus", { monitor: true }, "90d");
  return cluster.token;
}

/** Six nodes in three zones, and a drain that waits for a node. */
async function pictureOfShards(scope: Scope, browser: Browser, path: string): Promise<void> {
  const cluster = await Cluster.prepare(scope, { size: 6 });
  for (const node of cluster.nodes)
    node.start({ flags: ["--zone", "abc"[(node.id - 1) % 3] ?? ""] });
  await cluster.whole(30_000);
  const node = cluster.node(1);
  await createKeyspaceAt(node, { name: "shop", shards: 6, maxBytes: 12e6 });
  await createKeyspaceAt(node, { name: "mail" });
  await outcomeAt(scope, cluster, "repair --off");
  const rows = Array.from({ length: 12_000 }, (_, at) => `cart/${at},${"x".repeat(300)}\n`);
  await outcomeAt(scope, cluster, "import --keyspace shop --columns key,value", {
    input: rows.join(""),
  });
  const page = await openConsole(scope, await Pages.of(browser, manual), {
    node,
    view: "#keyspaces",
  });
  await page
    .getByRole("row", { name: /^shop \d ready [\d,]+ keys/ })
    .nth(5)
    .waitFor();
  await page.screenshot({ path: join(path, "console.png") });
  await node.ask("PUT", "/v1/members/6/drain");
  await cluster.node(3).kill();
  await page
    .getByText(/waits: node 3 is down/)
    .first()
    .waitFor();
  await page.screenshot({ path: join(path, "shards-moving.png"), fullPage: true });
}

await run(async (scope) => {
  const path = browserPath();
  if (path === null) throw new Error("there is no Chromium here (Debian: chromium)");
  const directory = mkdtempSync(join(tmpdir(), "kv-console-"));
  const [cluster, browser] = await Promise.all([Cluster.start(scope), startBrowser(scope, path)]);
  const node = cluster.node(1);
  const kv = await addJobsAndObjects(scope, node);
  await addRefundedOrder(kv, "order:40");
  await addStuckOrder(kv, "order:41");
  await kv.put("{shop}/orders/progress/order:41", '{"done":2,"of":3}', { ttl: "1h" });
  await addHeldUpGroup(kv, "hooks", { group: "customer/7", holder: "hook:7" });
  const reply = kv.stream("replies/q1");
  for (const word of ["It ", "is ", "42."]) await reply.append(word);
  const token = await firstToken(cluster);
  await fill(node);

  const open = async (people: Pages, view: string): Promise<Page> => {
    const page = await openConsole(scope, people, { node, view: "#keys" });
    await page.evaluate((text) => sessionStorage.setItem("token", text), token);
    await page.reload();
    await page.evaluate((hash) => {
      location.hash = hash;
    }, view);
    return page;
  };
  const pages = await Promise.all(
    Object.entries(hows).map(async ([how, options]) => {
      const people = await Pages.of(browser, options);
      return { how, cluster: await open(people, "#cluster"), other: await open(people, "#keys") };
    }),
  );
  const save = async (page: Page, how: string, name: string): Promise<void> => {
    // The shade behind a dialog covers the window only.
    const fullPage = name !== "many-shards" && (await page.getByRole("dialog").count()) === 0;
    await page.screenshot({ path: join(directory, `${how}-${name}.png`), fullPage });
  };

  const loading = new AbortController();
  let count = 0;
  const load = async (): Promise<void> => {
    while (!loading.signal.aborted) {
      count++;
      await cluster.node(1 + (count % 3)).put(`visits/${count % 50}`, String(count));
      await pauseFor(20 + 10 * (count % 7));
    }
  };
  const loaded = Promise.all([load(), load()]);
  const take = async (how: string, page: Page): Promise<void> => {
    for (const [name, view, before] of pictures) {
      await page.evaluate((hash) => {
        location.hash = hash;
      }, view);
      // Values that are out of sight are never read, so this wait may time out.
      await page.waitForFunction(isRead, null, { timeout: 2_000 }).catch(() => {});
      await before?.(page);
      await save(page, how, name);
      await page.keyboard.press("Escape");
    }
  };
  await Promise.all([pauseFor(loadMs), ...pages.map(({ how, other }) => take(how, other))]);
  for (const { how, cluster: page } of pages) {
    await save(page, how, "cluster");
    await page.evaluate(() => sessionStorage.clear());
    await page.getByRole("dialog").waitFor();
    await save(page, how, "login");
  }
  loading.abort();
  await loaded;
  await pictureOfShards(scope, browser, directory);
  console.log(`${pages.length * (pictures.length + 2) + 2} pictures are in ${directory}`);
});
