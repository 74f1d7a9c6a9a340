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
    assert.match((await run(`$kv ${command}`)).err, "with https://");
  }
  // With a CA, only an explicit http:// is plain.
  const trusting = `KV_CA_FILE=${tls}/ca.pem $kv`;
  await until("a write", commandMs, async () => (await run(`${trusting} put x 1`)).code === 0);
  assert.is((await run(`$kv get x --ca-file ${tls}/ca.pem`)).out, "1");
  assert.match((await run(`${trusting} get x --endpoints http://${secure}`)).err, "with https://");
  const plain = `https://127.0.0.1:${cluster.node(1).httpPort}`;
  assert.match((await run(`$kv get x --endpoints ${plain}`)).err, "with http://");
  const bare = `${trusting} get x --endpoints ${new URL(plain).host}`;
  assert.match((await run(bare)).err, "with http://");
  assert.is((await run(`${trusting} get x --endpoints http://${new URL(plain).host}`)).out, "1");
  const standby = await Cluster.prepare(scope, { size: 1, flags: ["--follow", secure] });
  const child = standby.node(1).start();
  await until("the standby suggests HTTPS", commandMs, () =>
    child.stderr.includes("with https://"),
  );
});

test.run();
