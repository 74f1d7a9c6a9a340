/** The declaration of the port of indexes. An index needs the right to read all keys below its prefix. */

import type { PortDeclaration, ShardChecks } from "../../../api/access/domain-ports.ts";
import { one, onRange } from "../../../api/access/needs.ts";
import { allows } from "../../../api/access/rights.ts";
import type { ReadOptions } from "../../../store/options.ts";
import type { IndexPort } from "./index-port.ts";
import { ReplicaIndexes } from "./replica-indexes.ts";
import { encodeIndexCommand, indexMachineNumber } from "../state/field-index.ts";
import { indexRules } from "../state/strict-indexes.ts";
import { shallowIndexRules } from "../../../state/earlier/shallow-indexes.ts";

declare module "../../../api/access/domain-ports.ts" {
  interface DomainPorts {
    readonly indexes: IndexPort;
  }
}

type Prefixed = { readonly prefix: string };

/** The `start` and `end` of a query are values, so they must not narrow the range of keys. */
const onIndex = ({ prefix }: Prefixed) => onRange("read")({ prefix });

const onShard = (rules: ShardChecks, { prefix }: Prefixed) => rules.selection({ prefix });

const readOnShard = (rules: ShardChecks, index: Prefixed, options: ReadOptions) =>
  onShard(rules, index) ?? rules.read(options);

export const port: PortDeclaration<"indexes"> = {
  name: "indexes",
  create: (replica) =>
    new ReplicaIndexes({
      ...replica,
      countRowsMax: replica.limits.countRowsMax,
      write: (command, options) =>
        replica.writeTo(
          { machine: indexMachineNumber, bytes: encodeIndexCommand(command) },
          options,
        ),
      resumesBuilds: () => replica.hasFeature("release-3"),
      limits: () => (replica.hasFeature("release-3") ? indexRules : shallowIndexRules).limits,
    }),
  methods: {
    create: { effect: "write", optionsAt: 1, needs: one("admin"), onShard },
    drop: { effect: "write", optionsAt: 1, needs: one("admin"), onShard },
    status: { effect: "read", needs: onIndex, onShard },
    list: {
      effect: "read",
      // `forCaller` leaves out the indexes that a token may not read. With `nothing`, the gate would treat the list as public.
      needs: () => [],
      onShard: (rules, prefix, options) => readOnShard(rules, { prefix }, options),
    },
    rows: {
      effect: "read",
      needs: onIndex,
      onShard: readOnShard,
      listsValues: (_, { keysOnly }) => keysOnly !== true,
    },
    count: { effect: "read", needs: onIndex, onShard: readOnShard },
    query: { effect: "read", needs: onIndex, onShard: readOnShard, listsValues: () => true },
    olderStates: { effect: "read", needs: onIndex, onShard: readOnShard, listsValues: () => true },
  },
  forCaller: (indexes, { token }) => ({
    async list(prefix, options) {
      const found = await indexes.list(prefix, options);
      if (!found.ok || token === null) return found;
      const shown = found.indexes.filter((each) => allows(token.rights, onIndex(each)));
      return { ...found, indexes: shown };
    },
  }),
};
