/** The CAs that the runtime trusts by itself. The option `ca` of a connection replaces them, unless it lists them too. */

import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import type * as tls from "node:tls";

function fileOf(variable: string): string {
  try {
    return readFileSync(process.env[variable] ?? "", "utf8");
  } catch {
    return "";
  }
}

export function runtimeCas(): string[] {
  const loaded = createRequire(import.meta.url)("node:tls") as typeof tls;
  const usual = loaded.getCACertificates("default");
  const extra = ["NODE_EXTRA_CA_CERTS", "DENO_CERT"].map(fileOf);
  return [...usual, ...extra].filter((text) => text !== "");
}
