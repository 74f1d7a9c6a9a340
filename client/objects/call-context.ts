/** A call waits in a queue, and may run several times. Each run sees the `AsyncLocalStorage` of its own caller. */

export interface CallContext {
  runInAsyncScope<T>(run: () => T): T;
}

interface Runtime {
  readonly process?: {
    readonly getBuiltinModule?: (
      name: "node:async_hooks",
    ) => { readonly AsyncResource: new (type: string) => CallContext } | undefined;
  };
}

/** A browser has no contexts. */
const noContext: CallContext = { runInAsyncScope: (run) => run() };

let Resource: (new (type: string) => CallContext) | undefined;

export function currentContext(): CallContext {
  Resource ??= (globalThis as Runtime).process?.getBuiltinModule?.(
    "node:async_hooks",
  )?.AsyncResource;
  return Resource ? new Resource("kv.call") : noContext;
}
