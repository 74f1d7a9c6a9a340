/** The texts of `kv licenses`. `npm run ready` makes the module with `scripts/licenses.ts`. */

/** `program` covers kv and its packages. An executable appends the texts of its runtime. */
export declare const licenseTexts: Readonly<Record<"program" | "bun" | "deno", string>>;
