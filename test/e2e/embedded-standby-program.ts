/** Embeds a standby, with the options in its first argument. */

import { startNode } from "../../node/start-node.ts";

await startNode(JSON.parse(process.argv[2] ?? ""));
