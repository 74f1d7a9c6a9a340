/**
 * Builds the console, the web page that every node serves at `/`: bundles `console/`, puts script and style into
 * one HTML text, and writes it to `console/page.js` as a module. So the executable and every runtime load the page
 * in one way, and no node reads a file for it. Run it with Bun.
 */

import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { brotliCompressSync } from "node:zlib";
import { writeModule } from "./built-module.ts";

const target = "console/page.js";

/** Fits a page with one script and one style. Anything else is blocked by the browser. */
const policyOf = (script: string, style: string): string =>
  [
    "default-src 'none'",
    `script-src ${hashOf(script)}`,
    `style-src ${hashOf(style)}`,
    // The icon is a part of the page.
    "img-src data:",
    "connect-src 'self'",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
    "require-trusted-types-for 'script'",
  ].join("; ");

const digestOf = (text: string): string => createHash("sha256").update(text).digest("base64");
const hashOf = (text: string): string => `'sha256-${digestOf(text)}'`;

async function bundled(): Promise<string> {
  const { outputs } = await Bun.build({
    entrypoints: ["console/main.ts"],
    target: "browser",
    minify: true,
  });
  const [built] = outputs;
  if (built === undefined) throw new Error("the console has no script");
  const text = (await built.text()).trim();
  // The HTML parser would end the script there.
  if (/<\/script|<!--/i.test(text)) throw new Error("the script contains `</script` or `<!--`");
  return text;
}

/** Removes comments and white space, and shortens the names of variables. No string of the source has any of them. */
function shortStyle(): string {
  const names = new Map<string, string>();
  const shortName = (name: string): string => {
    const known = names.get(name) ?? `--${String.fromCharCode(97 + names.size)}`;
    names.set(name, known);
    return known;
  };
  return readFileSync("console/style.css", "utf8")
    .replaceAll(/\/\*[^]*?\*\//g, "")
    .replaceAll(/(?<=[\s(])--\w+/g, shortName)
    .replaceAll(/\s+/g, " ")
    .replaceAll(/ ?([{};,>+~!]) ?/g, "$1")
    .replaceAll(/: /g, ":")
    .replaceAll(";}", "}")
    .replaceAll(/(?<=[ (,:-])0\./g, ".")
    .trim();
}

const [js, css] = [await bundled(), shortStyle()];
const html = readFileSync("console/page.html", "utf8")
  .replaceAll(/>\s+</g, "><")
  .replaceAll(/\s+/g, " ")
  .replaceAll(" />", ">")
  .replace("<style></style>", () => `<style>${css}</style>`)
  .replace("<script></script>", () => `<script type="module">${js}</script>`)
  .trim();

const packed = brotliCompressSync(html).toString("base64");
const fields = { packed, policy: policyOf(js, css), tag: digestOf(html).slice(0, 16) };
const module = `/** Made by scripts/console.ts. */\nexport const consolePage = ${JSON.stringify(fields)};\n`;
writeModule(target, module);
