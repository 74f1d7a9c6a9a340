/** The routes and commands of all domains, and of the node. The help lists the commands in this order. */

import { sortedDeclarations, type Declaration } from "../api/operations/command.ts";
import { domains } from "./domains.ts";
import { nodeDeclarations } from "./node-operations.ts";

const inEachKeyspace = (each: Declaration): Declaration =>
  "route" in each || "below" in each ? { ...each, scope: "keyspace" } : each;

export const declared = sortedDeclarations([
  ...domains.flatMap(({ keyspaceDeclarations = [], declarations = [] }) => [
    ...keyspaceDeclarations.map(inEachKeyspace),
    ...declarations,
  ]),
  ...nodeDeclarations,
]);
