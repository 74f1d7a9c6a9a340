/** The installed packages that become a part of the program, and their licenses. */

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { bundledPackages } from "./build-inputs.js";

interface Manifest {
  readonly name: string;
  readonly version: string;
  readonly license: string;
  readonly dependencies?: Readonly<Record<string, string>>;
}

const manifestOf = (home: string): Manifest =>
  JSON.parse(readFileSync(`${home}/package.json`, "utf8")) as Manifest;

/** The folders of `bundledPackages`, and of the packages that they depend on. */
export function bundledFolders(): Set<string> {
  const homes = new Set(bundledPackages.map((name) => `node_modules/${name}`));
  // The loop also visits the folders that it adds.
  for (const home of homes) {
    for (const name of Object.keys(manifestOf(home).dependencies ?? {})) {
      const nested = `${home}/node_modules/${name}`;
      homes.add(existsSync(nested) ? nested : `node_modules/${name}`);
    }
  }
  return homes;
}

export const sectionBreak = `\n${"-".repeat(80)}\n\n`;

/** These packages have their notices only in the first comment of source files. */
const noticesInSource: Readonly<Record<string, readonly string[]>> = {
  "@bufbuild/protobuf": ["dist/esm/index.js", "dist/esm/wire/varint.js"],
};

const firstComment = (source: string): string =>
  (/^(?:\/\/.*\n)+/.exec(source)?.[0] ?? "").replaceAll(/^\/\/ ?/gm, "").trim();

function standardTextOf({ name, license }: Manifest): string {
  const path = `scripts/licenses/${license.toLowerCase()}.txt`;
  if (!existsSync(path)) {
    throw new Error(`${name} has no license file; save the standard text of ${license} as ${path}`);
  }
  const text = readFileSync(path, "utf8").trim();
  return `These packages have no license file. The standard text of ${license} follows.\n\n${text}`;
}

function licenseTextOf(home: string, name: string): string {
  const read = (file: string): string => readFileSync(`${home}/${file}`, "utf8").trim();
  const files = readdirSync(home).filter((file) => /^(?:licen[cs]e|notice)/i.test(file));
  const notices = (noticesInSource[name] ?? []).map(read).map(firstComment);
  const texts = [...files.sort().map(read), ...notices];
  return texts.join("\n\n") || standardTextOf(manifestOf(home));
}

/** Each text of a license stands once, after the packages that have it. */
export function bundledLicenses(homes: Iterable<string> = bundledFolders()): string {
  const packagesByText = new Map<string, string[]>();
  for (const home of [...homes].sort()) {
    const { license, name, version } = manifestOf(home);
    const text = licenseTextOf(home, name);
    packagesByText.set(text, [
      ...(packagesByText.get(text) ?? []),
      `${name} ${version}: ${license}`,
    ]);
  }
  const sections = Array.from(
    packagesByText,
    ([text, names]) => `${names.join("\n")}\n\n${text}\n`,
  );
  return sections.join(sectionBreak);
}
