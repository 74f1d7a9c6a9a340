/** The health check of `deploy/Dockerfile`, without a container: its command with the variables of the manual. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster, formationMs } from "./cluster.ts";
import { commandLineOf, root } from "./executable.ts";
import { deploymentPage } from "./http-proxies.ts";
import { freePorts } from "./ports.ts";
import { KvProcess } from "./process.ts";
import { scenario } from "./scope.ts";
import { filesIn, storeCertificate } from "./secure-cluster.ts";
import { until } from "./wait.ts";

scenario(
  "with each set of variables of the manual, a node with HTTPS is healthy",
  async (scope) => {
    const image = readFileSync(join(root, "deploy/Dockerfile"), "utf8");
    const [, ...check] = JSON.parse(/^HEALTHCHECK .* CMD (.*)/m.exec(image)?.[1] ?? "") as string[];
    const sets = deploymentPage.match(/(?<=^\| )`KV_ENDPOINTS=[^|]*/gm) ?? [];
    assert.is(sets.length, 2);
    const tls = storeCertificate(scope);
    for (const set of sets) {
      const node = (await Cluster.prepare(scope, { size: 1, flags: filesIn(tls) })).node(1);
      const [plainPort] = await freePorts(1);
      const here = set
        .replaceAll(":8001", `:${node.httpPort}`)
        .replaceAll(":8080", `:${plainPort}`);
      const variables = [...here.replaceAll("/tls", tls).matchAll(/`(\w+)=(.*?)`/g)];
      const environment = Object.fromEntries(
        variables.map(([, name = "", value = ""]) => [name, value]),
      );
      node.environment = environment;
      node.start();
      await until(`the node is healthy with ${set}`, formationMs, async () => {
        const command = [...commandLineOf("executable"), ...check];
        return (
          (await new KvProcess(scope, { name: "check", command, environment }).ended).code === 0
        );
      });
    }
  },
);

test.run();
