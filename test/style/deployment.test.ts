/** Texts about things that `npm test` does not run: the scripts on Windows, the unit under systemd, and the comparison with etcd. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { version } from "../../node/process/version.ts";
import { packageSources } from "../../scripts/build-inputs.js";
import { root } from "../e2e/executable.ts";

const textOf = (path: string): string => readFileSync(join(root, path), "utf8");
/** Paragraphs and items of lists, each as one line. */
const paragraphsOf = (path: string): string[] =>
  textOf(path)
    .split(/\n\n|\n- /)
    .map((text) => text.replaceAll(/\s+/g, " "));

function assertSaid(path: string, about: RegExp, said: RegExp): void {
  const paragraphs = paragraphsOf(path).filter((text) => about.test(text));
  assert.ok(paragraphs.length > 0, `${path} has nothing about ${about}`);
  for (const text of paragraphs) assert.match(text, said);
}

test("the scripts that install, build and pack have no syntax that cmd.exe lacks", () => {
  const { scripts } = JSON.parse(textOf("package.json")) as { scripts: Record<string, string> };
  for (const name of ["ready", "build", "prepare", "prepack", "postpack", "release"]) {
    for (const command of (scripts[name] ?? "").split(" && ")) {
      assert.match(command, /^(?:npm|node)(?: [\w./-]+)+$/, `${name}: ${command}`);
    }
  }
  assertSaid("README.md", /You need npm/, /WSL/);
});

test("a secret that systemd copies is replaced with restarts", () => {
  assert.match(textOf("deploy/kv.service"), /^LoadCredential=/m);
  assertSaid("docs/operate/security.md", /LoadCredential/, /restart the nodes after each/);
  assertSaid("docs/operate/deployment.md", /LoadCredential/, /systemctl restart kv/);
});

test("systemd does not restart a removed node", () => {
  const unit = textOf("deploy/kv.service");
  const [, code = "none"] = /^Environment=KV_REMOVED_EXIT_CODE=(\d+)$/m.exec(unit) ?? [];
  assert.match(unit, /^Restart=on-failure$/m);
  assert.ok(/^RestartPreventExitStatus=(.*)$/m.exec(unit)?.[1]?.split(" ").includes(code));
});

test("the template has every setting of the unit of a node", () => {
  const settingsOf = (path: string): string[] =>
    textOf(path)
      .replaceAll(/(?: --nodeid)? %i/g, "")
      .match(/^[^#\n].*/gm) ?? [];
  const own = ["EnvironmentFile=-/etc/kv-%i.env", "User=kv"];
  const shared = settingsOf("deploy/kv@.service").filter((line) => !own.includes(line));
  assert.equal(shared, settingsOf("deploy/kv.service"));
});

test("the unit of a node finds its secret without %d, which systemd 247 lacks", () => {
  assert.match(textOf("deploy/kv.service"), /--secret-file \$\{CREDENTIALS_DIRECTORY\}\/secret$/m);
});

test("an archiver that always fails reaches the start limit, even if each start takes two minutes", () => {
  const unit = textOf("deploy/kv-archive.service");
  const numberOf = (pattern: RegExp): number => Number(pattern.exec(unit)?.[1]);
  const seconds = numberOf(/^StartLimitBurst=(\d+)$/m) * (numberOf(/^RestartSec=(\d+)$/m) + 120);
  assert.ok(seconds < 3600 * numberOf(/^StartLimitIntervalSec=(\d+)h$/m));
});

test("one service of the compose file builds the image", () => {
  const [common = "", services = ""] = textOf("deploy/compose.yaml").split(/^services:$/m);
  assert.not.match(common, /build:/);
  assert.is(services.match(/build:/g)?.length, 1);
});

test("the build of the image copies the sources of the program, and the license", () => {
  const lines = textOf("deploy/Dockerfile").match(/^COPY .*/gm) ?? [];
  const copied = lines.flatMap((line) => line.split(" ").slice(1, -1));
  // Only the package has `kv/testing`.
  assert.equal(
    packageSources.filter((name) => !copied.includes(name)),
    ["lab"],
  );
});

test("the manifest for Kubernetes hides the secret from other users", () => {
  assert.match(textOf("deploy/kubernetes.yaml"), /secretName: "kv", defaultMode: 0[0-7]{2}0 /);
});

test("the chart, its rendered files and the manual name the image of this version", () => {
  const paths = [
    "chart/Chart.yaml",
    "kubernetes.yaml",
    "kubernetes-https.yaml",
    "archive.yaml",
    "archive-https.yaml",
    "../docs/operate/deployment.md",
  ];
  for (const path of paths) {
    const named = textOf(`deploy/${path}`).match(
      /(?<=^(?:appV|v)ersion: |example\.org\/kv:)[\w.-]+/gm,
    );
    assert.equal([...new Set(named)], [version], path);
  }
});

test("the manual fetches the chart and the executable of this version", () => {
  for (const [path, pattern] of [
    ["docs/operate/kubernetes.md", /(?<=--version |chart-)\d[\d.]+/g],
    ["docs/start/install.md", /(?<=download\/v|kv-)\d+\.\d+\.\d+/g],
  ] as const) {
    assert.equal([...new Set(textOf(path).match(pattern))], [version], path);
  }
});

test("the header of the compose file writes the secret as the manual does, for its owner alone", () => {
  const [line = "none"] = /\(umask 077 .*deploy\/\.env\)/.exec(textOf("deploy/compose.yaml")) ?? [];
  assert.ok(textOf("docs/operate/deployment.md").includes(line));
});

test("the README says when a cluster is open", () => {
  assertSaid("README.md", /API is open/, /network .*`--open`/);
});

test("figures beside etcd name its version", () => {
  assertSaid("README.md", /etcd/, /etcd \d\.\d/);
  assertSaid("docs/reference/performance.md", /three (?:nodes )?of etcd/, /etcd \d\.\d/);
});

test.run();
