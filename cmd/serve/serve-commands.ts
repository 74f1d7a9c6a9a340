/** The declarations of `kv --nodeid N`, which `run-node.ts` runs, and of `kv cluster`, which `local-cluster.ts` runs. */

import { nodeConfig } from "../../node/config/node-config.ts";
import { nodeFlagList, nodeFlags } from "../../node/config/node-flags.ts";
import { requireRuntime } from "../../node/process/version.ts";
import { subcommand } from "../command-line/subcommand.ts";
import { ignoresHangup } from "../process/signals.ts";
import { layoutFlags } from "./layout-flags.ts";

export const nodeCommand = subcommand({
  usage: "",
  help: "Start a node of a replicated key-value store, or send a request to running nodes",
  group: null,
  flags: nodeFlags,
  choices: "commands",
  example: "kv --nodeid 1",
  footer:
    "Every flag with a value can also be set as an environment variable: --data-dir as KV_DATA_DIR.\n" +
    "kv COMMAND --help shows the flags of a command.",
  startsNodes: true,
  async run({ flags }) {
    requireRuntime();
    // Deno soon hides whether SIGHUP was ignored, so this comes before the node is loaded.
    ignoresHangup();
    const config = nodeConfig(flags, process.env);
    const { runNode } = await import("./run-node.ts");
    return runNode(config);
  },
});

export const clusterCommand = subcommand({
  usage: "cluster",
  help: "Start all nodes of the cluster on this machine, with one prompt",
  group: "cluster",
  flags: {
    ...layoutFlags,
    ...Object.fromEntries(nodeFlagList.filter(([, { isPerNode }]) => !isPerNode)),
  },
  example: "kv cluster --nodes 9 --zones a,b,c",
  startsNodes: true,
  async run({ flags }) {
    const { runCluster } = await import("./local-cluster.ts");
    return runCluster(flags);
  },
});
