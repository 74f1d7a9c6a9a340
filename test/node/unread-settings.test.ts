/** A node that starts from options reads no variables. It must not pass over one that places or protects its data. */

import { test } from "uvu";
import * as assert from "uvu/assert";
import { setupOf, setupOfService } from "../../node/flags.ts";
import type { EmbeddedNodeOptions } from "../../node/options.ts";
import type { NodeSetup } from "../../node/prepare-node.ts";

function configWith(variables: Record<string, string>, setup: NodeSetup, words: string[] = []) {
  Object.assign(process.env, variables);
  const count = process.argv.length;
  process.argv.push(...words);
  try {
    return setup.config();
  } finally {
    process.argv.length = count;
    for (const name of Object.keys(variables)) delete process.env[name];
  }
}

const dataDir = "own-data";

test("a directory in the environment or in a flag of a service is never passed over", () => {
  const variables = { KV_DATA_DIR: "/data" };
  for (const options of [{ single: true }, { id: 1 }] as EmbeddedNodeOptions[]) {
    const advice = /KV_DATA_DIR is set, .* pass the option `dataDir`, or unset the variable/;
    for (const setup of [setupOf(options), setupOfService(options, [])])
      assert.throws(() => configWith(variables, setup), advice);
    for (const words of [["--data-dir", "/data"], ["--data-dir=/data"]]) {
      assert.throws(() => configWith({}, setupOfService(options, []), words), /option `dataDir`/);
      // The command line belongs to the program.
      configWith({}, setupOf(options), words);
      configWith(variables, setupOfService({ ...options, dataDir }, []), words);
    }
    configWith({ KV_DATA_DIR: "" }, setupOf(options));
  }
});

test("a variable that protects data needs its option, if the node could use it", () => {
  const variables = {
    KV_CLUSTER: "cluster",
    KV_FOLLOW: "follow",
    KV_ZONE: "zone",
    KV_HISTORY: "history",
    KV_AUDIT: "audit",
    KV_TLS_CERT: "tlsCert",
    KV_TLS_CLIENT_CA: "tlsClientCa",
  };
  for (const [name, option] of Object.entries(variables)) {
    const start = (options: object) => () => configWith({ [name]: "x" }, setupOf(options as never));
    assert.throws(start({ id: 1, dataDir }), new RegExp(`${name} is set.*\`${option}\``));
    start({ single: true })();
    if (!["history", "audit"].includes(option)) start({ single: true, dataDir })();
  }
  configWith({ KV_TLS_CERT: "x" }, setupOf({ id: 1, http: false }));
  configWith({ KV_AUDIT: "all", KV_LOG_LEVEL: "debug" }, setupOf({ id: 1, audit: "admin" }));
});

test.run();
