/** The part that all listings share: of keys, versions, indexes, jobs, series and objects. */

export interface ItemListing<T> extends AsyncGenerator<T, void> {
  /** Reads all items that are left. They must fit into memory, so give a large listing a `limit`, or use a loop. */
  toArray(): Promise<T[]>;
}

/** `onToArray` is called before `toArray` reads its first item. */
export function itemListing<T>(
  items: AsyncGenerator<T, void>,
  onToArray?: () => void,
): ItemListing<T> {
  const toArray = async (): Promise<T[]> => {
    onToArray?.();
    const all: T[] = [];
    for await (const item of items) all.push(item);
    return all;
  };
  return Object.defineProperty(items, "toArray", { value: toArray }) as ItemListing<T>;
}
