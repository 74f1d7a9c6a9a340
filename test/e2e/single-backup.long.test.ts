/** The steps of the manual back up and restore a single node. */

import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { executable, root } from "./executable.ts";
import { mustRun } from "./package.ts";
import { scenario } from "./scope.ts";

const page = readFileSync(join(root, "docs/objects/embedding.md"), "utf8");
const [backUp] = /^import \{ rename[^`]*/m.exec(page) ?? [];
const [restore = ""] = /(?<=^npx kv )restore.*/m.exec(page) ?? [];

for (const platform of [process.platform, "win32"]) {
  scenario(
    `a restored single node has the data, with the platform name ${platform}`,
    async (scope) => {
      const directory = scope.temporaryDirectory();
      const run = (dataDir: string, steps: string): Promise<string> => {
        const program = `
        await import("${join(root, "storage/sqlite/open.ts")}").then(({ loadSqlite }) => loadSqlite());
        Object.defineProperty(process, "platform", { value: "${platform}" });
        const { startNode } = await import("${join(root, "node/start-node.ts")}");
        const node = await startNode({ single: true, dataDir: "${dataDir}" });
        ${steps}
        await node.stop();`;
        writeFileSync(join(directory, "program.mts"), program);
        return mustRun(scope, directory, ["node", "program.mts"]);
      };
      assert.not.match(
        await run("data", `await node.kv.put("a", "kept");\n${backUp}`),
        "local disk",
      );
      await mustRun(scope, directory, [executable, ...restore.split(" ")]);
      assert.match(
        await run("restored", `console.log((await node.kv.get("a")).text());`),
        /^kept$/m,
      );
    },
  );
}

test.run();
