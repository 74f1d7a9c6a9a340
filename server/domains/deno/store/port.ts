/** The declaration of the port of Deno KV. */

import type { PortDeclaration } from "../../../api/access/domain-ports.ts";
import { onRange } from "../../../api/access/needs.ts";
import type { KeyAction } from "../../../api/access/rights.ts";
import type * as databases from "./databases.ts";
import { noDenoOnShards, type DenoPort } from "./deno-port.ts";
import { readMessage } from "./messages.ts";

declare module "../../../api/access/domain-ports.ts" {
  interface DomainPorts {
    readonly deno: DenoPort;
  }
}

/** Only a node loads the databases. Node.js and Deno have no `require` when they run the source, and load them at once. */
const loaded = typeof require === "function" ? undefined : await import("./databases.ts");

/** The rows of a database count as keys below `deno/NAME/`, and those of the unnamed one as keys below `deno//`. */
const onDatabase = (action: KeyAction) => (database: string) =>
  onRange(action)({ prefix: `deno/${database}/` });

const onShard = () => noDenoOnShards;

export const port: PortDeclaration<"deno"> = {
  name: "deno",
  create(replica) {
    const { DenoDatabases } = loaded ?? (require("./databases.ts") as typeof databases);
    return new DenoDatabases(replica, readMessage);
  },
  methods: {
    write: { effect: "write", optionsAt: 2, needs: onDatabase("write"), onShard, catchesUp: true },
    writeEach: { effect: "write", optionsAt: 2, needs: onDatabase("write"), onShard },
    read: { effect: "read", needs: onDatabase("read"), onShard },
    exists: { effect: "read", needs: (prefix) => onRange("read")({ prefix }), onShard },
    watch: { effect: "stream", optionsAt: 2, needs: onDatabase("watch"), onShard },
  },
};
