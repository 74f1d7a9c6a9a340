/**
 * The types of `txn.and(part)`. The parts of a joined transaction have different codecs, so the names of the operations
 * no longer tell the types of the results. The type parameters are therefore the lists of the results themselves.
 */

import type { WriteCallOptions } from "../requests/options.ts";
import type { AnyResult, Names, PreparableCommit, Transaction } from "./transaction.ts";

/** The results of the operations with the names `N`, in a store whose entries have the type `E`. */
export type ResultList<N extends Names, E> = {
  readonly [At in keyof N]: AnyResult<E> & { readonly op: N[At] };
};

export type Results = readonly unknown[];

/** The results of any operations of any stores. */
type AnyResults = readonly AnyResult<unknown>[];

interface Executed<Succeeded extends boolean, List extends Results> {
  /** True if all conditions were met and the operations of `do` were executed, otherwise those of `otherwise`. */
  readonly succeeded: Succeeded;
  /** One result for each executed operation, in the order of the parts. */
  readonly results: Readonly<List>;
  readonly revision: number;
}

/** A transaction without conditions always succeeds. */
type JoinedResult<Then extends Results, Else extends Results, Conditional> =
  | Executed<true, Then>
  | (Conditional extends false ? never : Executed<false, Else>);

/**
 * A transaction of several parts. `Then` and `Else` are the lists of its results. It has no `when` and no `do`, so that each
 * key stands beside its store.
 */
export interface JoinedTransaction<
  Then extends Results = AnyResults,
  Else extends Results = AnyResults,
  Conditional extends boolean = boolean,
> extends PreparableCommit<JoinedResult<Then, Else, Conditional>> {
  /** Appends the conditions and operations that `part` has now, as `and` of a `Transaction` does. */
  and<T extends Names, O extends Names, C extends boolean, PartV, PartE>(
    part: Transaction<T, O, C, PartV, PartE>,
  ): JoinedTransaction<
    [...Then, ...ResultList<T, PartE>],
    [...Else, ...ResultList<O, PartE>],
    Conditional | C
  >;
  and<T extends Results, O extends Results, C extends boolean>(
    part: JoinedTransaction<T, O, C>,
  ): JoinedTransaction<[...Then, ...T], [...Else, ...O], Conditional | C>;
  /** Sends all parts as one transaction. */
  commit(options?: WriteCallOptions): Promise<JoinedResult<Then, Else, Conditional>>;
}
