/** Renders the Helm chart for users without Helm. `npm run chart` updates the files in `deploy`, and needs `helm`. */

import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

export const chartDirectory = "deploy/chart";

/** The names without a suffix stay on plain HTTP, so that applying a newer file never disconnects the clients of a cluster. */
const variants = [
  { suffix: "-https", value: "tls.secretName=kv-tls", use: "with HTTPS" },
  {
    suffix: "",
    value: "tls.disabled=true",
    use: "on plain HTTP, which exposes tokens to the network",
  },
];

function rendered(chart: string, template: string, ...values: string[]): string {
  const flags = values.map((value) => `--set=${value}`);
  const words = ["template", "kv", chart, "--show-only", `templates/${template}`, ...flags];
  const text = execFileSync("helm", words, { encoding: "utf8" });
  // Versions of Helm differ in their empty lines.
  return text.replaceAll(/^(?:# Source: .*)?\n/gm, "");
}

/** The text of each file, by its name. */
export function renderedFiles(chart: string): Record<string, string> {
  const files: Record<string, string> = {};
  for (const { suffix, value, use } of variants) {
    const heading = `# Rendered from the Helm chart of kv, for a cluster ${use}.\n# Check the image before you apply this file.\n`;
    const location = "archiver.location=s3://bucket/prod";
    files[`kubernetes${suffix}.yaml`] = heading + rendered(chart, "nodes.yaml", value);
    files[`archive${suffix}.yaml`] = heading + rendered(chart, "archiver.yaml", value, location);
  }
  return files;
}

export function writeRenderedFiles(chart: string, directory: string): void {
  for (const [name, text] of Object.entries(renderedFiles(chart))) {
    writeFileSync(join(directory, name), text);
  }
}

if (import.meta.main) writeRenderedFiles(chartDirectory, "deploy");
