/** The asynchronous context of a call. Methods and handlers run from queues, but must see the `AsyncLocalStorage` of their own callers. */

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

/** Runs `work` in a copy of the context. On Node.js 22, `enterWith` would otherwise change the context for later runs. */
export const runIn = <T>(context: CallContext, work: () => T): T =>
  context.runInAsyncScope(currentContext).runInAsyncScope(work);
