/** The programs, packages and sources that the builds use. This is JavaScript, because `ready.js` and `prepare.js` import it on any version of Node.js. */

/** The file has this name on every system. On Windows, `node_modules/.bin` has only scripts that need a shell. */
export const installedBun = "node_modules/bun/bin/bun.exe";

/** The packages that become a part of the program. */
export const bundledPackages = [
  "@aws-sdk/core",
  "@aws-sdk/credential-provider-node",
  "@bufbuild/protobuf",
  "@msgpack/msgpack",
  "@smithy/core",
  "@valibot/to-json-schema",
  "age-encryption",
  "aws4fetch",
  "cac",
  "croner",
  "csv-parse",
  "hono",
  "string-width",
  "valibot",
];

/** The folders and files that `package.ts` reads, besides `package.json`. */
export const packageSources = [
  "LICENSE",
  "client",
  "cmd",
  "console",
  "lab",
  "node",
  "repl",
  "scripts",
  "server",
  "storage",
  "tsconfig.json",
];
