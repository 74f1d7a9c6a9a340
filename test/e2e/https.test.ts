/** Commands reach nodes over HTTPS with the certificates of `kv cert`. */

import { once } from "node:events";
import { readFileSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { get } from "node:https";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createdCertificates, runKv, tlsForms } from "./https-scene.ts";
import { scenario } from "./scope.ts";
import { startSecure, storeCertificate } from "./secure-cluster.ts";

scenario(
  "commands reach nodes over HTTPS, and say what is wrong with a certificate",
  async (scope) => {
    const { ca, tls } = await createdCertificates(scope, { hosts: "127.0.0.1" });
    const { endpoints } = await startSecure(scope, tls, ["executable"]);
    const [endpoint = ""] = endpoints;
    const to = ["--endpoints", endpoint];
    const trusting = [...to, "--ca-file", join(ca, "ca.pem")];
    for (const form of tlsForms) {
      assert.match(await runKv(scope, ["put", "k", form, ...trusting], { form }), /revision/);
      const untrusting = await runKv(scope, ["get", "k", ...to], { form, code: 3 });
      assert.match(untrusting, /unknown CA.*--ca-file/);
      const other = trusting.map((word) => word.replace("127.0.0.1", "localhost"));
      assert.match(
        await runKv(scope, ["get", "k", ...other], { form, code: 3 }),
        /for other names/,
      );
    }
    const bench = ["bench", "--duration", "0.3", "--clients", "4", "-o", "json", ...trusting];
    assert.match(await runKv(scope, bench), /"count":[1-9]/);
  },
);

scenario("a node accepts an absolute https target on its TLS port", async (scope) => {
  const tls = storeCertificate(scope);
  const { cluster, endpoints } = await startSecure(scope, tls, ["executable"]);
  await cluster.node(1).mustPut("k", "v");
  const [origin = ""] = endpoints;
  const options = {
    path: `${origin}/v1/kv/k`,
    ca: readFileSync(join(tls, "ca.pem")),
    agent: false,
  };
  const [response] = (await once(get(origin, options), "response")) as [IncomingMessage];
  assert.equal([response.statusCode, await text(response)], [200, "v"]);
});

test.run();
