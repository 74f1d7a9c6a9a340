/**
 * Wraps every method of a port. The wrappers of the gate keep the type of the port, and the table of needs names all its methods.
 * So a call in an operation leads to the interface, whose implementations an editor lists.
 */

import type { MethodName, MethodNeeds, NeedsOf } from "./needs.ts";

/** No method has more than three parameters. To name them costs less than to collect them for each call. */
export type AnyMethod = (a?: unknown, b?: unknown, c?: unknown) => Promise<unknown>;

/** Returns the methods of `port` as an object of their own. `wrap` gets each method, its row of the table and its name. */
export function wrappedMethods<Port extends object>(
  port: Port,
  needs: NeedsOf<Port>,
  wrap: (forward: AnyMethod, row: MethodNeeds, name: string) => AnyMethod,
): Pick<Port, MethodName<Port>> {
  const methods = Object.entries(needs).map(([name, row]) => {
    const forward: AnyMethod = (a, b, c) => (port[name as keyof Port] as AnyMethod)(a, b, c);
    return [name, wrap(forward, row as MethodNeeds, name)];
  });
  return Object.fromEntries(methods) as Pick<Port, MethodName<Port>>;
}
