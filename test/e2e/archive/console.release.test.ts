/** The console shows the lag of an archive. */

import { test } from "uvu";
import { lacksProgram } from "../../harness/skipped.ts";
import { scenario } from "../scope.ts";
import { browserPath, openConsole, Pages, startBrowser } from "../web-page.ts";
import { archivedNode } from "./scene.ts";

scenario("the console shows the lag of an archive, until it is forgotten", async (scope) => {
  const path = browserPath();
  if (path === null) return lacksProgram("no Chromium here (Debian: chromium)");
  const { cluster, scene, archiver } = await archivedNode(scope);
  const pages = await Pages.of(await startBrowser(scope, path));
  const page = await openConsole(scope, pages, { node: cluster.node(1) });
  const lag = page.getByText(/the archive \S+ is .* behind/i).first();
  await lag.waitFor();
  await archiver.kill();
  await scene.run("archive forget @");
  await lag.waitFor({ state: "hidden" });
});

test.run();
