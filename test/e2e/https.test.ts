/** Commands reach nodes over HTTPS with the certificates of `kv cert`. */

import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createdCertificates, runKv, tlsForms } from "./https-scene.ts";
import { scenario } from "./scope.ts";
import { startSecure } from "./secure-cluster.ts";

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

test.run();
