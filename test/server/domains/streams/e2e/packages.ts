/** The packages of the Durable Streams protocol. Only `.ci/tools` installs them. */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../../../e2e/executable.ts";

export const toolModules: string = join(root, ".ci/tools/node_modules");

export const packageOf = (name: string): string => join(toolModules, "@durable-streams", name);

/** Null if the package is installed. */
export const missingPackage = (name: string): string | null =>
  existsSync(packageOf(name)) ? null : `@durable-streams/${name} (npm ci --prefix .ci/tools)`;
