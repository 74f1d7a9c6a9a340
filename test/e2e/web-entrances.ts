/** The two ways to a console: straight to a node, and with HTTPS through the manual's nginx, which takes turns among three nodes. */

import type { Page } from "playwright-core";
import { test } from "uvu";
import { lacksProgram } from "../harness/skipped.ts";
import { Cluster } from "./cluster.ts";
import { findProxy, startProxy } from "./http-proxies.ts";
import { scenario, type Scope, shared } from "./scope.ts";
import { storeCertificate } from "./secure-cluster.ts";
import { browserPath, consoleOf, openConsole, Pages, startBrowser } from "./web-page.ts";

export interface Entrance {
  /** A scenario whose name has the way. */
  readonly scenario: typeof scenario;
  /** Each way has a cluster of its own. */
  readonly cluster: () => Cluster;
  readonly opened: (scope: Scope, view: string) => Promise<Page>;
}

/** Starts nginx in front of three HTTP ports, and returns the address of its console. */
export async function proxiedConsole(
  scope: Scope,
  program: string,
  upstream: readonly number[],
): Promise<string> {
  const tls = storeCertificate(scope);
  return `https://127.0.0.1:${await startProxy(scope, { name: "nginx", program, tls, upstream })}/`;
}

/** Calls `scenarios` once for each way. */
export function forEachEntrance(scenarios: (entrance: Entrance) => void): void {
  const [path, nginx] = [browserPath(), findProxy("nginx")];
  if (path === null)
    return test("the console", () => lacksProgram("no Chromium here (Debian: chromium)"));
  const pages = shared(async (scope) => Pages.of(await startBrowser(scope, path)));
  const add = (way: string, proxy: string | null): void => {
    const scene = shared(async (scope) => {
      const cluster = await Cluster.start(scope, { size: proxy === null ? 1 : 3 });
      const [node, ports] = [cluster.node(1), cluster.nodes.map(({ httpPort }) => httpPort)];
      const address = proxy === null ? consoleOf(node) : await proxiedConsole(scope, proxy, ports);
      return { cluster, node, address };
    });
    scenarios({
      scenario: (name, run) => scenario(`${way}: ${name}`, run),
      cluster: () => scene().cluster,
      opened: (scope, view) => openConsole(scope, pages(), { ...scene(), view }),
    });
  };
  add("one node", null);
  if (nginx === null) test("nginx", () => lacksProgram("no nginx here (Debian: nginx)"));
  else add("nginx", nginx);
}
