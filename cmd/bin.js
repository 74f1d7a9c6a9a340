#!/usr/bin/env node
/**
 * The command `kv` of an installed package. Bun builds a package from a git URL only if the user trusts it.
 * Without that, the first start builds it.
 */

import { existsSync } from "node:fs";
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";

// On an older Node.js, the program could fail while it loads, or read the keys of a backup wrongly.
const { node, bun, deno } = process.versions;
if ((bun ?? deno) === undefined && Number.parseFloat(node) <= 26) {
  console.error(`kv: Node.js ${node} is too old; use Node.js 26.1 or newer, or Bun`);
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
