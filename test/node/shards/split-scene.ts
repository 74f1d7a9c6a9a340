/** One node in the process of the test, and `kv keyspace restore --shards` for it. */

import { join } from "node:path";
import { backup } from "../../../cmd/directory/backup.ts";
import type { KeyspaceUpload } from "../../../cmd/directory/keyspace-upload.ts";
import { restoreSplit } from "../../../cmd/split/split.ts";
import type { EmbeddedNodeOptions } from "../../../node/options.ts";
import type { RestoreValues } from "../../../server/domains/keyspaces/restore-operations.ts";
import type { Scope } from "../../e2e/scope.ts";
import { endpointOf, loneNode } from "./backup-scene.ts";
import { freeMember, typeAt } from "./managed-nodes.ts";

type SplitFlags = Partial<RestoreValues & Pick<KeyspaceUpload, "source" | "tell">>;

export async function splitScene(scope: Scope, more: Partial<EmbeddedNodeOptions> = {}) {
  const options = { id: 1, cluster: await freeMember(1), dataDir: scope.temporaryDirectory() };
  const { kv, server } = await loneNode(scope, { ...options, ...more });
  const endpoints = [endpointOf(server)];
  return {
    kv,
    endpoints,
    type: (line: string) => typeAt(server, line),
    names: () => server.shards.catalog.table.current.keyspaces.map(({ name }) => name),
    backUp: async (): Promise<string> => {
      const file = join(scope.temporaryDirectory(), "backup");
      await backup({ file, endpoints, keyspaces: [], replaces: false });
      return file;
    },
    /** Without flags, it splits `default` into the two shards of `new`. The text begins with `ok`, `no` or the outcome of a failure. */
    split: async (
      file: string,
      { source = "default", tell, ...flags }: SplitFlags = {},
    ): Promise<string> => {
      const values = { name: "new", shards: 2, ...flags } as RestoreValues;
      const done = await restoreSplit({ values, file, source, endpoints, tell });
      return done.ok
        ? `${done.isNo ? "no" : "ok"}: ${done.text(null)}`
        : `${done.outcome}: ${done.detail}`;
    },
  };
}
