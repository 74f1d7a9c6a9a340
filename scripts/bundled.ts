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

/** Each text of a license stands once, after the packages that have it. */
export function bundledLicenses(): string {
  const packagesByText = new Map<string, string[]>();
  for (const home of [...bundledFolders()].sort()) {
    const { license, name, version } = manifestOf(home);
    const files = readdirSync(home).filter((file) => /^(?:licen[cs]e|notice)/i.test(file));
    const text = files.map((file) => readFileSync(`${home}/${file}`, "utf8").trim()).join("\n\n");
    packagesByText.set(text, [
      ...(packagesByText.get(text) ?? []),
      `${name} ${version}: ${license}`,
    ]);
  }
  const sections = Array.from(
    packagesByText,
    ([text, names]) => `${names.join("\n")}\n\n${text}\n`,
  );
  return sections.join(`\n${"-".repeat(80)}\n\n`);
}
