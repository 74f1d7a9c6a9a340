/** The texts of `kv licenses`. `npm run ready` makes the module with `scripts/licenses.ts`. */

/** `program` covers kv and its packages. An executable appends the texts of its runtime, and of its own SQLite. */
export declare const licenseTexts: Readonly<Record<"program" | "sqlite" | "bun" | "deno", string>>;
