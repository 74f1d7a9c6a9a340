/**
 * Publishes the files of `npm run release` on GitHub. `.github/workflows/release.yml` runs it for a tag.
 *
 *   1. check that the tag names the version, and that the changelog has its section
 *   2. build the image for x64 and arm64 from the executables
 *   3. add the chart and its rendered files to `release`, with the name of that image
 *   4. upload the image, the chart and the release. The release comes last, because it announces the others
 *
 * It reads `GITHUB_REPOSITORY`, `GITHUB_REF_NAME`, `GITHUB_ACTOR` and `GH_TOKEN`, and needs podman, helm and gh.
 *
 *   --check        only step 1
 *   --dry-run      prints the commands of step 4 instead of running them
 *   --base IMAGE   another base for the image. `{arch}` stands for `amd64` or `arm64`
 */

import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync } from "node:fs";
import { rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { chartDirectory, writeRenderedFiles } from "./chart.ts";
import { writeChecksums } from "./checksums.ts";
import { buildImage } from "./image.ts";

const directory = "release";
const registry = "ghcr.io";
/** The platform of each executable, by the name of its processor type in images. */
const platforms = { amd64: "linux-x64", arm64: "linux-arm64" };

interface Release {
  /** `OWNER/NAME` on GitHub. */
  readonly repository: string;
  readonly version: string;
  /** Without its tag. */
  readonly image: string;
  readonly notes: string;
}

function variable(name: string): string {
  const value = process.env[name] ?? "";
  if (value === "") throw new Error(`${name} is not set; the workflow release.yml sets it`);
  return value;
}

function checkedRelease(): Release {
  const { version } = JSON.parse(readFileSync("package.json", "utf8")) as { version: string };
  const [repository, tag] = [variable("GITHUB_REPOSITORY"), variable("GITHUB_REF_NAME")];
  if (tag !== `v${version}`) {
    throw new Error(`the tag is ${tag}, but package.json has ${version}; use the tag v${version}`);
  }
  const sections = readFileSync("CHANGELOG.md", "utf8").split(/^## /m);
  const section = sections.find((text) => text.startsWith(`${version}\n`));
  if (section === undefined) throw new Error(`CHANGELOG.md needs the heading "## ${version}"`);
  // The page of a release is not in the tree of files.
  const files = `https://github.com/${repository}/blob/${tag}/`;
  const notes = section.slice(version.length).replaceAll(/\]\((?!https?:|#)/g, `](${files}`);
  return { repository, version, image: `${registry}/${repository.toLowerCase()}`, notes };
}

function buildImages({ repository, version, image }: Release, base: string | undefined): void {
  const list = `${image}:${version}`;
  // A list of an earlier run would keep its images.
  spawnSync("podman", ["manifest", "rm", list]);
  for (const [arch, platform] of Object.entries(platforms)) {
    const executable = join(directory, `kv-${version}-${platform}`);
    if (!existsSync(executable)) throw new Error(`${executable} is missing; run npm run release`);
    const flags = [
      ...[`--platform=linux/${arch}`, `--manifest=${list}`],
      // With this label, GitHub shows the image beside the repository.
      `--label=org.opencontainers.image.source=https://github.com/${repository}`,
      `--label=org.opencontainers.image.version=${version}`,
      ...(base === undefined ? [] : [`--build-arg=BASE=${base.replace("{arch}", arch)}`]),
    ];
    buildImage({ executable, flags });
  }
}

/** Returns the path of the packed chart. */
function addChart({ version, image }: Release, scratch: string): string {
  const chart = join(scratch, "chart");
  cpSync(chartDirectory, chart, { recursive: true });
  const values = join(chart, "values.yaml");
  writeFileSync(values, readFileSync(values, "utf8").replace(/(?<=^ {2}repository: ).*/m, image));
  execFileSync("helm", ["package", chart, "--destination", scratch]);
  // Helm gives its archive the name that the npm package has too.
  const packed = join(directory, `kv-chart-${version}.tgz`);
  cpSync(join(scratch, `kv-${version}.tgz`), packed);
  writeRenderedFiles(chart, directory);
  cpSync(join(chart, "replace-pods.sh"), join(directory, "replace-pods.sh"));
  return packed;
}

function uploads(release: Release, chart: string, notesFile: string): string[][] {
  const { repository, version, image } = release;
  const login = [registry, "--username", variable("GITHUB_ACTOR"), "--password-stdin"];
  const files = readdirSync(directory).map((name) => join(directory, name));
  return [
    ["podman", "login", ...login],
    ["helm", "registry", "login", ...login],
    [
      "podman",
      "manifest",
      "push",
      "--all",
      "--format=v2s2",
      `${image}:${version}`,
      `docker://${image}:${version}`,
    ],
    ["helm", "push", chart, `oci://${image}/chart`],
    [
      ...["gh", "release", "create", `v${version}`, "--repo", repository, "--verify-tag"],
      ...["--title", `kv ${version}`, "--notes-file", notesFile],
      ...(version.includes("-") ? ["--prerelease"] : []),
      ...files,
    ],
  ];
}

function publish(scratch: string): void {
  const { values: flags } = parseArgs({
    options: {
      check: { type: "boolean" },
      "dry-run": { type: "boolean" },
      base: { type: "string" },
    },
  });
  const release = checkedRelease();
  if (flags.check) return;
  buildImages(release, flags.base);
  const chart = addChart(release, scratch);
  writeChecksums(directory);
  const notesFile = join(scratch, "notes.md");
  writeFileSync(notesFile, release.notes);
  for (const [program = "", ...words] of uploads(release, chart, notesFile)) {
    console.log(program, ...words);
    if (flags["dry-run"]) continue;
    const input = words.includes("--password-stdin") ? variable("GH_TOKEN") : "";
    execFileSync(program, words, { input, stdio: ["pipe", "inherit", "inherit"] });
  }
}

const scratch = mkdtempSync(join(tmpdir(), "kv-publish-"));
try {
  publish(scratch);
} catch (error) {
  console.error(`publish: ${(error as Error).message}`);
  process.exitCode = 1;
} finally {
  rmSync(scratch, { recursive: true, force: true });
}
