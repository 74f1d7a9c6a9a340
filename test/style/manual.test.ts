/** The pages of the manual hang together: links, anchors and names of files lead somewhere. */

import { existsSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { manualPages, type ManualPage, pageAt, withoutCode } from "./manual.ts";
import { version } from "../../node/process/version.ts";
import { root } from "../e2e/executable.ts";
import { codeFiles, projectFiles } from "./source.ts";

/** The first screen of a project is not for look-up. */
const readmeLinesMax = 200;

const pages = manualPages();
/** The changelog has names that are gone, so only the tests of links read these pages. */
const linkedPages = [
  ...pages,
  ...["CHANGELOG.md", "CONTRIBUTING.md", "SECURITY.md"].map((path) => pageAt(path)),
];

/** The ids that GitHub gives to headings. */
function anchorsOf({ text }: ManualPage): Set<string> {
  const anchors = new Set<string>();
  for (const [, heading = ""] of withoutCode(text).matchAll(/^#+ (.*)$/gm)) {
    const shown = heading.replaceAll(/\[([^\]]*)\]\([^)]*\)/g, "$1").toLowerCase();
    const id = shown.replaceAll(/[^\p{L}\p{N}_ -]/gu, "").replaceAll(" ", "-");
    let anchor = id;
    for (let count = 1; anchors.has(anchor); count++) anchor = `${id}-${count}`;
    anchors.add(anchor);
  }
  return anchors;
}

/** The relative links and images of `page`, each with the path of its file from the root. */
function linksIn(page: ManualPage): { link: string; path: string; anchor: string | undefined }[] {
  const links = withoutCode(page.text).matchAll(/\]\((?!https?:)([^)\s]+)\)/g);
  return Array.from(links, ([, link = ""]) => {
    const [file = "", anchor] = link.split("#");
    return { link, path: file === "" ? page.path : join(dirname(page.path), file), anchor };
  });
}

/** What is wrong with the relative links in `page`. */
function brokenLinks(page: ManualPage, all: readonly ManualPage[]): string[] {
  const broken = linksIn(page).filter(({ path, anchor }) => {
    if (!existsSync(join(root, path))) return true;
    if (anchor === undefined) return false;
    const target = all.find((each) => each.path === path);
    return target === undefined || !anchorsOf(target).has(anchor);
  });
  return broken.map(({ link }) => link);
}

test("every relative link in the manual leads to a file and to a heading in it", () => {
  for (const page of linkedPages) assert.equal(brokenLinks(page, linkedPages), [], page.path);
});

test("a link to a missing page or heading is found", () => {
  const text = "# Top\n[a](#top) [b](#bottom) [c](missing.md) [d](README.md#top) [e](https://x.y)";
  assert.equal(brokenLinks({ path: "README.md", text }, [{ path: "README.md", text }]), [
    "#bottom",
    "missing.md",
  ]);
});

test("every page that a message, a comment or a file for deployment names has that path and heading", () => {
  const files = projectFiles().filter(({ path }) => !/^test\/|\.md$/.test(path));
  const links = files.flatMap(
    ({ text }) => text.match(/(?<![\w/])docs\/[\w/-]+\.md(?:#[\w-]+)?/g) ?? [],
  );
  assert.ok(links.length > 5 && files.some(({ path }) => path === "deploy/alerts.yaml"));
  const text = links.map((link) => `[](${link})`).join("\n");
  assert.equal(brokenLinks({ path: "README.md", text }, pages), []);
});

test("no page links to a file that the npm package lacks", () => {
  const manifest = readFileSync(join(root, "package.json"), "utf8");
  const { files } = JSON.parse(manifest) as { files: string[] };
  // npm adds these three to every package.
  const packed = [...files, "LICENSE", "README.md", "package.json"];
  const lacking = linkedPages.flatMap((page) =>
    linksIn(page)
      .filter(({ path }) => !packed.some((each) => `${path}/`.startsWith(`${each}/`)))
      .map(({ link }) => `${page.path}: ${link}`),
  );
  assert.equal(lacking, []);
});

test("the changelog begins with the version of the package", () => {
  assert.is(/^## (.*)$/m.exec(pageAt("CHANGELOG.md").text)?.[1], version);
});

const matchesIn = (texts: readonly ManualPage[], pattern: RegExp): string[] =>
  texts.flatMap(({ path, text }) => (text.match(pattern) ?? []).map((each) => `${path}: ${each}`));

test("only the page on upgrades names a release before 2.0.0", () => {
  const release =
    /(?<![\d.]|Bun )(?:0\.[1-3]|1\.[0-4])\.0(?!\.?\d)|\b(?:version|kv|nodes? of|data from) (?:0\.[1-3]|1\.[0-4])(?!\.?\d)/gi;
  const guides = [
    ...pages.filter(
      ({ path }) => !/^docs\/(?:operate\/upgrades|reference\/performance)/.test(path),
    ),
    ...["CONTRIBUTING.md", "SECURITY.md"].map((path) => pageAt(path)),
    ...projectFiles().filter(({ path }) => path.startsWith("deploy/")),
  ];
  assert.equal(matchesIn(guides, release), []);
});

test("only the page on upgrades tells users of 2.0.0", () => {
  // A measurement names the version that it is of.
  const others = /^README|^docs\/(?:internals\/|operate\/upgrades|reference\/performance)/;
  const guides = pages.filter(({ path }) => !others.test(path));
  assert.equal(matchesIn(guides, /(?<!such as |\d\.)2\.0\.0|\bedition\b/gi), []);
});

test("the README is short and leads to the index, which leads to every page", () => {
  const [readme, index] = [pageAt("README.md"), pageAt("docs/README.md")];
  const lines = readme.text.split("\n").length;
  assert.ok(lines <= readmeLinesMax, `${lines} lines`);
  assert.ok(linksIn(readme).some(({ path }) => path === index.path));
  const listed = [readme, index, ...linksIn(index)].map(({ path }) => path);
  assert.equal(
    [...new Set(listed)].filter((path) => path.startsWith("docs/")).sort(),
    pages
      .slice(1)
      .map(({ path }) => path)
      .sort(),
  );
});

test("every source file that the manual names exists", () => {
  const rooms = /`((?:client|cmd|repl|server|storage|test)\/[\w./-]+)`/g;
  for (const { path, text } of pages) {
    const named = Array.from(text.matchAll(rooms), ([, file = ""]) => file);
    assert.equal(
      named.filter((file) => !existsSync(join(root, file))),
      [],
      path,
    );
  }
});

test("the manual lists every top folder of the source, and every layer of the server", () => {
  const { text = "" } = pages.find(({ path }) => path === "docs/internals/architecture.md") ?? {};
  const parts = codeFiles().map(({ path }) => /^(?:server\/(?=\w+\/))?\w+/.exec(path)?.[0]);
  assert.equal(
    [...new Set(parts)].filter((part) => !new RegExp(`[ \`]${part}[ \`]`).test(text)),
    [],
  );
});

test.run();
