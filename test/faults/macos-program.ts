/** Runs kv with the syncs of macOS. */

Object.defineProperty(process, "platform", { value: "darwin" });
await import("../../cmd/program.ts");
