/** With `bun --preload`, kv takes this system for macOS. */

Object.defineProperty(process, "platform", { value: "darwin" });
