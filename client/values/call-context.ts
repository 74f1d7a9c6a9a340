/** The asynchronous context of a call. Methods and handlers run from queues, but must see the `AsyncLocalStorage` of their own callers. */

export interface CallContext {
  runInAsyncScope<T>(run: () => T): T;
}

export interface ContextVariable<T> {
  run<R>(value: T, work: () => R): R;
  getStore(): T | undefined;
  /** Within `run`, sets the value for the running code, its callers and what they await next. Some runtimes ignore it. */
  enter(value: T): void;
}

interface Storage<T> extends Omit<ContextVariable<T>, "enter"> {
  enterWith(value: T): void;
}

interface AsyncHooks {
  readonly AsyncResource: new (type: string) => CallContext;
  readonly AsyncLocalStorage: new <T>() => Storage<T>;
}

interface Runtime {
  readonly process?: {
    readonly getBuiltinModule?: (name: "node:async_hooks") => AsyncHooks | undefined;
  };
}

/** A browser has no contexts. */
const noContext: CallContext = { runInAsyncScope: (run) => run() };

const asyncHooks = (): AsyncHooks | undefined =>
  (globalThis as Runtime).process?.getBuiltinModule?.("node:async_hooks");

export const hasAsyncContext = (): boolean => asyncHooks() !== undefined;

let Resource: (new (type: string) => CallContext) | undefined;

export function currentContext(): CallContext {
  Resource ??= asyncHooks()?.AsyncResource;
  return Resource ? new Resource("kv.call") : noContext;
}

/** Runs `work` in a copy of the context. Otherwise, `enterWith` could change the context for later runs. */
export const runIn = <T>(context: CallContext, work: () => T): T =>
  context.runInAsyncScope(currentContext).runInAsyncScope(work);

/** An `AsyncLocalStorage`. In a browser, the value lasts only until `work` awaits something. */
export function contextVariable<T>(): ContextVariable<T> {
  let storage: Storage<T> | undefined;
  let present: T | undefined;
  return {
    run(value, work) {
      const hooks = storage ? undefined : asyncHooks();
      if (hooks) storage = new hooks.AsyncLocalStorage();
      if (storage) return storage.run(value, work);
      const before = present;
      present = value;
      try {
        return work();
      } finally {
        present = before;
      }
    },
    getStore: () => storage?.getStore() ?? present,
    enter(value) {
      try {
        storage?.enterWith(value);
      } catch {
        // Cloudflare Workers have `run`, but no `enterWith`.
      }
    },
  };
}
