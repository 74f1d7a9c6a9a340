/** The manual: `README.md` and the pages under `docs/`. */

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { root } from "../e2e/executable.ts";

export interface ManualPage {
  /** From the root of the project, with `/`. */
  readonly path: string;
  readonly text: string;
}

export function pageAt(path: string, project = root): ManualPage {
  return { path, text: readFileSync(join(project, path), "utf8") };
}

/**
 * `README.md` comes first. The first released version has no other page. The other pages are sorted by their names without
 * the folders, because their examples run on one cluster, and moving a page must not change that order.
 */
export function manualPages(project = root): ManualPage[] {
  const docs = join(project, "docs");
  const names = existsSync(docs) ? readdirSync(docs, { recursive: true, encoding: "utf8" }) : [];
  names.sort((a, b) => (basename(a) < basename(b) ? -1 : 1));
  const pages = names.filter((name) => name.endsWith(".md")).map((name) => `docs/${name}`);
  return ["README.md", ...pages].map((path) => pageAt(path, project));
}

export const manualText = (): string =>
  manualPages()
    .map(({ text }) => text)
    .join("\n");

/** The contents of all code blocks in `language`. */
export function codeBlocks(markdown: string, language: string): string[] {
  const blocks = markdown.matchAll(new RegExp(`^\`\`\`${language}\\n([^]*?)^\`\`\`$`, "gm"));
  return Array.from(blocks, ([, code = ""]) => code);
}

/** Every line keeps its number. */
export const withoutCode = (markdown: string): string =>
  markdown.replaceAll(/^ *```[^]*?^ *```$/gm, (block) => block.replaceAll(/[^\n]/g, ""));
