/** Renders the Helm chart for users without Helm. `npm run chart` updates the files in `deploy`, and needs `helm`. */

import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

export const chartDirectory = "deploy/chart";

const heading = `# Rendered from the Helm chart of kv, with its default values. Check the image before you apply this file.\n`;

function rendered(chart: string, template: string, ...flags: string[]): string {
  const words = ["template", "kv", chart, "--show-only", `templates/${template}`, ...flags];
  const text = execFileSync("helm", words, { encoding: "utf8" });
  // Versions of Helm differ in their empty lines.
  return heading + text.replaceAll(/^(?:# Source: .*)?\n/gm, "");
}

/** The text of each file, by its name. */
export function renderedFiles(chart: string): Record<string, string> {
  return {
    "kubernetes.yaml": rendered(chart, "nodes.yaml"),
    "archive.yaml": rendered(chart, "archiver.yaml", "--set=archiver.location=s3://bucket/prod"),
  };
}

export function writeRenderedFiles(chart: string, directory: string): void {
  for (const [name, text] of Object.entries(renderedFiles(chart))) {
    writeFileSync(join(directory, name), text);
  }
}

if (import.meta.main) writeRenderedFiles(chartDirectory, "deploy");
