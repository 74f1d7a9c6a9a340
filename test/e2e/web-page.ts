/** The console in a real browser. A page that breaks its own policy, or has an error in its script, fails its test. */

import { spawnSync } from "node:child_process";
import axe from "axe-core";
import {
  chromium,
  type Browser,
  type BrowserContext,
  type BrowserContextOptions,
  type Locator,
  type Page,
} from "playwright-core";
import * as assert from "uvu/assert";
import type { ReplicaLayout } from "../../console/shard-grid.ts";
import { findBrowser, offlineFlags } from "./browser.ts";
import type { ClusterNode } from "./cluster.ts";
import type { Scope } from "./scope.ts";

/** How long a page may take on a busy machine. */
const patienceMs = 90_000;

/** The path of a browser. Null if there is none here. */
export function browserPath(): string | null {
  const name = findBrowser();
  if (name === null) return null;
  return spawnSync("sh", ["-c", `command -v ${name}`], { encoding: "utf8" }).stdout.trim();
}

export async function startBrowser(scope: Scope, executablePath: string): Promise<Browser> {
  const browser = await chromium.launch({ executablePath, args: offlineFlags });
  scope.onEnd(() => browser.close());
  return browser;
}

export const consoleOf = ({ httpPort }: ClusterNode): string => `http://127.0.0.1:${httpPort}/`;

/** Pages that are used again, because a new one costs the browser half a second of processor time. */
export class Pages {
  readonly #context: BrowserContext;
  readonly #look: Look;
  readonly #free: Page[] = [];

  private constructor(context: BrowserContext, look: Look) {
    this.#context = context;
    this.#look = look;
  }

  static async of(
    browser: Browser,
    options: Partial<Look> & Pick<BrowserContextOptions, "deviceScaleFactor" | "hasTouch"> = {},
  ): Promise<Pages> {
    const context = await browser.newContext({
      locale: "en-US",
      ignoreHTTPSErrors: true,
      ...options,
    });
    context.setDefaultTimeout(patienceMs);
    const { viewport = { width: 1280, height: 720 }, colorScheme = "light" } = options;
    return new Pages(context, { viewport, colorScheme });
  }

  /** An empty page of a person who has no token yet. */
  async take(scope: Scope, look: Partial<Look> = {}): Promise<Page> {
    const page = this.#free.pop() ?? (await this.#context.newPage());
    scope.onEnd(async () => {
      for (const event of ["pageerror", "console", "request"]) page.removeAllListeners(event);
      try {
        await page.unrouteAll({ behavior: "ignoreErrors" });
        await page.evaluate(() => sessionStorage.clear());
        await page.goto("about:blank");
        this.#free.push(page);
      } catch {
        // The test has left it while it loads.
        await page.close();
      }
    });
    const { viewport, colorScheme } = { ...this.#look, ...look };
    await page.setViewportSize(viewport);
    await page.emulateMedia({ colorScheme });
    return page;
  }
}

export interface Look {
  readonly viewport: { readonly width: number; readonly height: number };
  readonly colorScheme: "light" | "dark";
}

/** Opens a view of the node's console, such as `#keys`, as a person of its own. */
export async function openConsole(
  scope: Scope,
  pages: Pages,
  asked: {
    readonly node: ClusterNode;
    /** Of a proxy in front of the node. */
    readonly address?: string;
    readonly view?: string;
    readonly look?: Partial<Look>;
  },
): Promise<Page> {
  const { node, address = consoleOf(node), view = "", look } = asked;
  const page = await pages.take(scope, look);
  const wrong: string[] = [];
  page.on("pageerror", (error) => wrong.push(String(error.stack)));
  page.on("console", (message) => {
    const text = message.text();
    if (/Content Security Policy|Trusted ?(?:Type|HTML)/.test(text)) wrong.push(text);
  });
  page.on("request", (request) => {
    const url = request.url();
    const isOwn = /^(?:data|blob):/.test(url) || url.startsWith(address);
    if (!isOwn) wrong.push(`asked another server: ${url}`);
  });
  scope.onEnd(() => assert.equal(wrong, [], "what went wrong in the page"));
  await page.goto(address + view);
  return page;
}

/** Opens another view. `page.goto` can return before `hashchange`, while the page still shows the previous view. */
export const visit = (page: Page, view: string): Promise<void> =>
  page.evaluate(async (hash) => {
    const before = location.hash;
    location.hash = hash;
    if (location.hash === before) return;
    await new Promise((resolve) => addEventListener("hashchange", resolve, { once: true }));
  }, view);

export async function logInWith(page: Page, token: string): Promise<void> {
  const dialog = page.getByRole("dialog", { name: "This cluster asks for a token" });
  await dialog.getByLabel("Token").fill(token);
  await dialog.getByRole("button", { name: "Log in" }).click();
  await dialog.waitFor({ state: "detached" });
}

export const button = (page: Page, name: string): Locator =>
  page.getByRole("button", { name, exact: true });

/** The second half of a double click, whose first half has hit another element. */
export async function clickAgain(target: Locator): Promise<void> {
  await target.hover();
  await target.page().mouse.down({ clickCount: 2 });
  await target.page().mouse.up({ clickCount: 2 });
}

export const valueField = (page: Page): Locator => page.getByRole("textbox", { name: "Value" });

export async function shownValue(page: Page): Promise<string> {
  return (await page.getByRole("region", { name: "Value" }).first().innerText()).trim();
}

/** Types into a search field, and presses Enter. */
export async function search(page: Page, name: string, text: string): Promise<void> {
  await page.getByRole("searchbox", { name }).fill(text);
  await page.keyboard.press("Enter");
}

/** Cuts the network of the browser. Returns the function that restores it. */
export async function cutNetwork(scope: Scope, page: Page): Promise<() => Promise<void>> {
  const restore = (): Promise<void> => page.context().setOffline(false);
  scope.onEnd(restore);
  await page.context().setOffline(true);
  return restore;
}

export const linkIn = (page: Page, name: string): Locator =>
  page.getByRole("link", { name, exact: true });

export const tableRow = (page: Page, name: RegExp): Locator => page.getByRole("row", { name });

export const pressInRow = (page: Page, row: RegExp, name: string): Promise<void> =>
  tableRow(page, row).getByRole("button", { name }).click();

/** Waits for the keys first, because they move the button, and a click at that moment misses it. */
export async function pressDeleteFolder(page: Page): Promise<void> {
  await page.locator("main td a").first().waitFor();
  await page.getByRole("button", { name: "Delete folder…" }).click();
}

export const answerDialog = (page: Page, name: string): Promise<void> =>
  page.getByRole("dialog").getByRole("button", { name }).click();

/** Tells the page that its tab is hidden, or shown. */
export const setHidden = (page: Page, isHidden: boolean): Promise<void> =>
  page.evaluate((hidden) => {
    Object.defineProperty(document, "hidden", { configurable: true, value: hidden });
    document.dispatchEvent(new Event("visibilitychange"));
  }, isHidden);

/** Opens the view Keyspaces, and answers its requests in place of the node. */
export async function showLayout(page: Page, json: ReplicaLayout): Promise<void> {
  await page.route(/\/v1\/keyspaces\?details/, (route) => route.fulfill({ json }));
  await page.getByRole("link", { name: "Keyspaces" }).click();
}

/** Presses Tab until a control has the focus, as a person does who looks for it. */
export async function tabTo(page: Page, name: string): Promise<void> {
  const focused = (): Promise<string> =>
    page.evaluate(() => {
      const element = document.activeElement;
      return element?.ariaLabel ?? element?.textContent?.trim() ?? "";
    });
  for (let steps = 0; steps < 40; steps++) {
    if ((await focused()) === name) return;
    await page.keyboard.press("Tab");
  }
  throw new Error(`Tab does not lead to ${name}`);
}

/** Every finding of axe-core on the page, with where it is. */
export async function findingsOf(page: Page): Promise<string[]> {
  await page.evaluate(axe.source);
  const found = await page.evaluate(async () => {
    const { axe: checker } = globalThis as unknown as { axe: typeof axe };
    const { violations } = await checker.run();
    return violations.flatMap(({ id, nodes }) =>
      nodes.map(({ html, failureSummary }) => `${id}: ${html}: ${failureSummary}`),
    );
  });
  return found;
}
