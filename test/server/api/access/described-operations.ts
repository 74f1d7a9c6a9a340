/** The operations that `/openapi.json` describes. */

import { client } from "../../asker.ts";
import type { Schema } from "./odd-values.ts";

export interface DescribedParameter {
  readonly name: string;
  readonly in: "path" | "query" | "header";
  readonly schema?: Schema;
}

export interface DescribedOperation {
  readonly method: string;
  readonly template: string;
  readonly operationId: string;
  readonly parameters?: readonly DescribedParameter[];
  readonly requestBody?: { readonly content: Readonly<Record<string, { schema: Schema }>> };
}

export async function documentOf() {
  const { json } = await client().ask("GET", "/openapi.json");
  const { paths, components } = json as unknown as {
    readonly paths: Readonly<Record<string, Readonly<Record<string, DescribedOperation>>>>;
    readonly components: { readonly schemas: Readonly<Record<string, Schema>> };
  };
  const operations = Object.entries(paths).flatMap(([template, item]) =>
    Object.entries(item).map(([method, operation]) => ({
      ...operation,
      template,
      method: method.toUpperCase(),
    })),
  );
  const find = (ref: string): Schema => {
    const schema = components.schemas[ref.slice(ref.lastIndexOf("/") + 1)];
    if (schema === undefined) throw new Error(`there is no schema ${ref}`);
    return schema;
  };
  return { operations, find };
}
