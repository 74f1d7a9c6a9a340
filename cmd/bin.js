#!/usr/bin/env node
/**
 * The command `kv` of an installed package. Bun builds a package from a git URL only if the user trusts it.
 * Without that, the first start builds it.
 */

import { existsSync } from "node:fs";
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";
import * as zlib from "node:zlib";

// Without this function, the program would end with a `SyntaxError` while it loads.
if (!("crc32" in zlib)) {
  const advice = "use the newest Node.js 20 or 22, a later version, or Bun";
  console.error(`kv: Node.js ${process.versions.node} is too old; ${advice}`);
  process.exit(1);
}

const program = new URL("../dist/program/kv.js", import.meta.url);

if (!existsSync(program)) {
  const root = dirname(dirname(fileURLToPath(import.meta.url)));
  if (/[\\/]node_modules[\\/]/.test(root)) {
    console.error("kv: the first start builds the package, which takes up to a minute");
    await import("../scripts/prepare.js");
  } else {
    console.error(`kv: ${root} is not built; run \`npm run build\` there, and start its \`./kv\``);
    process.exit(1);
  }
}
await import(program.href);
