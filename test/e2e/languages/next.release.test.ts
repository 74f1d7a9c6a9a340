/** The manual's page of Next.js builds with the installed package, and shows fresh values. */

import { spawn } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { codeBlocks } from "../../style/manual.ts";
import { cleanEnvironment, root } from "../executable.ts";
import { mustRun, packedArchive, projectWith, toolsEnvironment } from "../package.ts";
import { aimed } from "../readme-programs.ts";
import { scopedTest, shared, type Scope } from "../scope.ts";
import { inTime } from "../wait.ts";
import { startLoneNode } from "./scene.ts";

const packages = ["next@16.5.3", "react@19.3.1", "react-dom@19.3.1"];
/** The arguments of `env` that run Next.js. */
const next = ["NEXT_TELEMETRY_DISABLED=1", "node", "node_modules/next/dist/bin/next"];

const scene = shared(async (scope) => {
  const archive = await packedArchive(scope);
  const project = await projectWith(scope, ["npm", "install", archive, ...packages]);
  const node = await startLoneNode(scope);
  const [page = ""] = codeBlocks(readFileSync(join(root, "docs/use/client.md"), "utf8"), "jsx");
  const files = {
    "app/page.js": aimed(page, [node]),
    "app/layout.js": "export default ({ children }) => <html><body>{children}</body></html>;",
    // Without minification the build is faster, and the `fetch` of Next.js looks like the runtime's own.
    "next.config.js": "export default { experimental: { turbopackMinify: false } };",
  };
  mkdirSync(join(project, "app"));
  for (const [name, text] of Object.entries(files)) writeFileSync(join(project, name), text);
  return { project, node };
});

/** Resolves to the URL of the server. */
function startNext(scope: Scope, cwd: string): Promise<string> {
  const command = [...next, "start", "--hostname", "127.0.0.1", "--port", "0"];
  const child = spawn("env", command, { cwd, env: cleanEnvironment(toolsEnvironment) });
  scope.onEnd(() => void child.kill("SIGKILL"));
  const ready = new Promise<string>((resolve) => {
    let output = "";
    child.stdout.setEncoding("utf8").on("data", (text: string) => {
      const [, url] = /(http:\/\/127\.0\.0\.1:\d+).*Ready/s.exec((output += text)) ?? [];
      if (url !== undefined) resolve(url);
    });
  });
  return inTime("the start of Next.js", 60_000, ready);
}

// Turbopack is the default. A build with webpack takes much longer, and has the same `fetch`.
scopedTest("a page that reads a key builds, and shows fresh values", async (scope) => {
  const { project, node } = scene();
  await mustRun(scope, project, ["env", ...next, "build"]);
  const url = await startNext(scope, project);
  for (const value of ["hello", "goodbye"]) {
    await node.mustPut("greeting", value);
    assert.match(await (await fetch(url)).text(), `<p>${value}</p>`);
  }
});

test.run();
