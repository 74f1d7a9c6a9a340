/** Finds the indexes whose prefix a key has. Every write asks, so the time must not grow with the number of other indexes. */

interface PrefixNode<Each> {
  /** By the next code unit. */
  readonly children: Map<number, PrefixNode<Each>>;
  /** All prefixes of this subtree begin with this text. */
  readonly text: string;
  /** The items whose prefix `text` has, in their given order. */
  readonly items: readonly Each[];
}

const noItems: readonly never[] = [];

/** Returns a function that finds the items whose prefix a key has, in their given order. */
export function prefixTableOf<Each extends { readonly prefix: string }>(
  all: readonly Each[],
): (key: string) => readonly Each[] {
  /** A radix tree. `rest` are the items of this node and below it. */
  function nodeOf(rest: readonly Each[], inherited: readonly Each[]): PrefixNode<Each> {
    const text = rest.map(({ prefix }) => prefix).reduce(sharedStartOf, rest[0]?.prefix ?? "");
    const own = rest.filter(({ prefix }) => prefix === text);
    const items = [...inherited, ...own].sort((a, b) => all.indexOf(a) - all.indexOf(b));
    const longer = rest.filter(({ prefix }) => prefix !== text);
    const groups = Map.groupBy(longer, ({ prefix }) => prefix.charCodeAt(text.length));
    const children = new Map(Array.from(groups, ([unit, group]) => [unit, nodeOf(group, items)]));
    return { children, text, items };
  }
  const root = nodeOf(all, noItems);
  return (key) => {
    let items: readonly Each[] = noItems;
    let node: PrefixNode<Each> | undefined = root;
    while (node !== undefined && key.startsWith(node.text)) {
      items = node.items;
      node = node.children.get(key.charCodeAt(node.text.length));
    }
    return items;
  };
}

function sharedStartOf(a: string, b: string): string {
  let length = 0;
  while (length < a.length && a[length] === b[length]) length++;
  return a.slice(0, length);
}
