/** An address with the wrong one of `http://` and `https://` gets a message that names the other one. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { Cluster } from "./cluster.ts";
import { scenario } from "./scope.ts";
import { startSecure, storeCertificate } from "./secure-cluster.ts";
import { commandMs, scripts } from "./shell-scripts.ts";
import { until } from "./wait.ts";

scenario("commands and a standby suggest the scheme of the port", async (scope) => {
  const tls = storeCertificate(scope);
  const { cluster, endpoints } = await startSecure(scope, tls, ["executable"]);
  const secure = new URL(endpoints[0] ?? "").host;
  const run = scripts(scope, secure);
  for (const command of ["get x", "health", "export", "backup file"]) {
    assert.match((await run(`KV_CA_FILE=${tls}/ca.pem $kv ${command}`)).err, "with https://");
  }
  const plain = `https://127.0.0.1:${cluster.node(1).httpPort}`;
  assert.match((await run(`$kv get x --endpoints ${plain}`)).err, "with http://");
  const standby = await Cluster.prepare(scope, { size: 1, flags: ["--follow", secure] });
  const child = standby.node(1).start();
  await until("the standby suggests HTTPS", commandMs, () =>
    child.stderr.includes("with https://"),
  );
});

test.run();
