/** `scripts/publish.ts` up to its uploads, which it only prints. */

import { cpSync, mkdirSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { version } from "../../../node/process/version.ts";
import { executable, root } from "../executable.ts";
import { scopedTest } from "../scope.ts";
import { builtFor } from "../settings/installs.ts";
import { isSkipped, startEngine } from "./engine.ts";
import { Shell } from "../bash.ts";

const image = `ghcr.io/some-owner/kv:${version}`;
const rendered = ["archive-https.yaml", "archive.yaml", "kubernetes-https.yaml", "kubernetes.yaml"];

scopedTest(
  "a tag gives images, a chart and checksums under the name of the owner",
  async (scope) => {
    if (isSkipped("helm", "actionlint")) return;
    const [directory, base] = [scope.temporaryDirectory(), await startEngine(scope)];
    for (const name of ["scripts", "deploy", "package.json", "CHANGELOG.md"]) {
      cpSync(join(root, name), join(directory, name), { recursive: true });
    }
    const variables = {
      GITHUB_REPOSITORY: "Some-Owner/kv",
      GITHUB_ACTOR: "actor",
      GH_TOKEN: "hidden-token",
    };
    const shell = new Shell({ ...variables, GITHUB_REF_NAME: `v${version}` }, directory);
    const publish = "node scripts/publish.ts --dry-run --base 'localhost/base-{arch}'";
    await new Shell().run("actionlint .github/workflows/*.yml");
    await shell.fails(
      `GITHUB_REF_NAME=v0.0.1 ${publish}`,
      /the tag is v0.0.1, but package.json has/,
    );
    await shell.fails(publish, /linux-x64 is missing; run npm run release/);

    const release = join(directory, "release");
    const executables = { amd64: `kv-${version}-linux-x64`, arm64: `kv-${version}-linux-arm64` };
    mkdirSync(release);
    cpSync(executable, join(release, executables.amd64));
    cpSync(await builtFor(scope, "linux-arm64"), join(release, executables.arm64));
    // The base for arm64 has the programs of this machine, so that the build needs no emulator.
    await shell.run(
      `for arch in amd64 arm64; do podman import --quiet --arch $arch ${base} localhost/base-$arch; done`,
    );
    await shell.run(publish);
    // A repeated run adds nothing twice.
    const printed = await shell.run(publish);

    assert.not.match(printed, variables.GH_TOKEN);
    assert.match(printed, `podman manifest push --all --format=v2s2 ${image} docker://${image}\n`);
    const files = readdirSync(release);
    const added = ["SHA256SUMS", ...rendered, `kv-chart-${version}.tgz`, "replace-pods.sh"];
    assert.equal(files.toSorted(), [...added, ...Object.values(executables)].sort());
    assert.equal(
      printed
        .split("\n")
        .at(-1)
        ?.match(/(?<= release\/)\S+/g),
      files,
    );
    assert.is(
      (await shell.run("cd release; sha256sum -c SHA256SUMS")).split("\n").length,
      files.length - 1,
    );
    for (const text of [
      await shell.run(
        `helm template kv release/kv-chart-${version}.tgz --set tls.secretName=kv-tls`,
      ),
      ...rendered.map((name) => readFileSync(join(release, name), "utf8")),
    ]) {
      assert.equal(text.match(/(?<=image: ).*/g), [`"${image}"`]);
    }

    const { manifests } = JSON.parse(await shell.run(`podman manifest inspect ${image}`));
    assert.equal(
      manifests.map((each: { platform: { architecture: string } }) => each.platform.architecture),
      Object.keys(executables),
    );
    for (const [arch, name] of Object.entries(executables)) {
      // Podman 4.3 takes only the image of its own machine from a local list.
      await shell.run(`
      ids=$(podman images --all --quiet --filter label=org.opencontainers.image.source)
      id=$(podman image inspect --format '{{if eq .Architecture "${arch}"}}{{.Id}}{{end}}' $ids | grep -m 1 .)
      podman cp $(podman create $id):/usr/local/bin/kv found
      cmp found release/${name}`);
    }
    assert.match(
      await shell.run(`podman run --rm --network none ${image} --version`),
      `kv/${version}`,
    );
  },
);

test.run();
