/**
 * Members that jobs did not have in 1.0.0. They are not enumerable, because released programs compare and serialize jobs. Such
 * programs may also use these names for their own data, so an assignment creates an ordinary property.
 */

export function assignOwn(target: object, name: string, value: unknown): void {
  Object.defineProperty(target, name, {
    value,
    writable: true,
    enumerable: true,
    configurable: true,
  });
}

export function withNewerMembers<T extends object>(
  target: T,
  members: Readonly<Record<string, unknown>>,
): T {
  for (const [name, value] of Object.entries(members)) {
    const set = (own: unknown): void => assignOwn(target, name, own);
    Object.defineProperty(target, name, { get: () => value, set, configurable: true });
  }
  return target;
}
