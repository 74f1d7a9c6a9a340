/** The declaration of the port of series. The name of a series counts as a key. */

import type { PortDeclaration } from "../../../api/access/domain-ports.ts";
import { one, onKey, onRange } from "../../../api/access/needs.ts";
import { assert } from "../../../base/assert.ts";
import { encodeSeriesCommand, seriesMachineNumber } from "../state/series-codec.ts";
import { ReplicaSeries } from "./replica-series.ts";
import type { SeriesPort } from "./series-port.ts";

declare module "../../../api/access/domain-ports.ts" {
  interface DomainPorts {
    readonly series: SeriesPort;
  }
}

export const port: PortDeclaration<"series"> = {
  name: "series",
  create: (replica) =>
    new ReplicaSeries({
      ...replica,
      async write(command, options) {
        const bytes = encodeSeriesCommand(command);
        // A repeated request has another time.
        const repeated = () =>
          command.op === "add" ? encodeSeriesCommand({ ...command, nowMs: 0 }) : bytes;
        const written = await replica.writeTo(
          { machine: seriesMachineNumber, bytes, repeated },
          options,
        );
        if (!written.ok) return written;
        assert(written.result.op === "series", "a command for series has a result of series");
        return { ok: true, result: written.result };
      },
    }),
  methods: {
    add: {
      effect: "write",
      optionsAt: 1,
      needs: (values) => [...new Set(values.map(({ name }) => name))].map(onKey("write")),
    },
    read: {
      effect: "read",
      needs: ({ names, prefix = "" }) => names?.map(onKey("read")) ?? onRange("read")({ prefix }),
      onShard: (rules, asked) =>
        rules.keys(asked.names ?? []) ?? rules.selection(asked) ?? rules.read(asked),
    },
    names: {
      effect: "read",
      needs: onRange("read"),
      onShard: (rules, part) => rules.selection(part) ?? rules.read(part),
    },
    remove: {
      effect: "write",
      optionsAt: 1,
      needs: (chosen) =>
        "name" in chosen ? onKey("write")(chosen.name) : onRange("write")(chosen),
      onShard: (rules, chosen) =>
        "name" in chosen ? rules.key(chosen.name) : rules.selection(chosen),
    },
    // The levels say nothing about series.
    levels: {
      effect: "read",
      needs: one("nothing"),
      onShard: (rules, options = {}) => rules.read(options),
    },
    lengthen: { effect: "write", optionsAt: 1, needs: one("admin") },
  },
};
