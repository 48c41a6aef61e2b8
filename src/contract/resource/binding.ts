// SPDX-License-Identifier: Apache-2.0
// What a layer provides to serve a declared resource: how to read its stored items, and how to plan their changes.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Effect } from '../change/effect.ts'
import type { ClusterTable } from '../client/cluster/cluster-table.ts'
import type { PreviewContext } from '../http/preview.ts'
import type { Caller } from '../http/route.ts'
import { areEqual, describeItem } from './item.ts'
import type { Fields, FiltersOf, ItemOf, KeyOf, OperationName, OptionsOf, Resource, ShownOf } from './resource.ts'

type Awaitable<T> = T | Promise<T>

/** Throws unless `stored` is what the plan was made for. */
export type Precondition<Stored> = (stored: Stored | undefined) => void

/** A validated change. The same plan serves the dry run, the request and `ctl apply`. */
export interface ItemPlan<Stored> {
  /** Runs under a time limit, and only if the effects are wanted. */
  effects?(context: PreviewContext): Awaitable<readonly Effect[]>
  /**
   * Must call `precondition` with the value on which its compare-and-set depends, and let its error pass. Returns the effects for an
   * operation with `hasCommitEffects`.
   */
  commit(precondition: Precondition<Stored>): Promise<unknown>
}

export interface ChangeRequest<R extends Resource> {
  readonly caller: Caller
  /** Undefined for a resource file. */
  readonly operation?: OperationName
  /** The fields that the request itself has, before `merge`. Undefined for a resource file. */
  readonly given?: Partial<ItemOf<R>>
  /** Empty for a resource file. */
  readonly options: OptionsOf<R>
  /** For a resource file: all its checked items of this resource and tenant, by identity. Every call gets the same map. */
  readonly file?: ReadonlyMap<string, ItemOf<R>>
}

export interface Edit<R extends Resource, Stored> {
  /** Undefined deletes `current`. */
  readonly item: ItemOf<R> | undefined
  readonly current: Stored | undefined
  readonly precondition: Precondition<Stored>
}

export interface ListReply<Shown> {
  readonly data: readonly Shown[]
  readonly meta: { readonly next?: string | undefined; readonly total?: number | undefined; readonly missingNodes?: number[] | undefined }
}

/** `Stored` is the layer's own form of an item. Errors name the field as `body.FIELD`. */
export interface Binding<R extends Resource, Stored> {
  /** The items that a resource file can manage. It leaves out those of the configuration file, built-in and temporary ones. */
  all(caller: Caller): Awaitable<Iterable<Stored>>
  /** Must see every change that was acknowledged before the call, on any node. */
  find(key: KeyOf<R>, caller: Caller): Awaitable<Stored | undefined>
  /** The node's cached item, so that `show` also works without a quorum. */
  cached?(key: KeyOf<R>, caller: Caller): Stored | undefined
  /** The item from which `plan` would store the same again. It has no state or timestamps. */
  itemOf(stored: Stored): ItemOf<R>
  /** By default the item without its secrets. */
  show?(stored: Stored, caller: Caller): Awaitable<ShownOf<R>>
  list(query: FiltersOf<R> & { readonly limit?: number; readonly after?: string }, caller: Caller): Awaitable<ListReply<ShownOf<R>>>
  /**
   * Validates what needs no state besides `current`, and returns the item as `itemOf` will give it, so that an unchanged one compares equal.
   * A resource file runs it before the item's references exist, and for a new tenant on the binding of `default`.
   */
  check?(
    item: ItemOf<R>,
    context: { readonly current: Stored | undefined; readonly tenant: string | undefined; readonly operation?: OperationName },
  ): Awaitable<ItemOf<R>>
  /** The item that an update gives. By default `mergeUpdate`. */
  merge?(update: KeyOf<R> & Partial<ItemOf<R>>, current: Stored | undefined): Awaitable<ItemOf<R>>
  /** Creates or replaces an item that passed `check`. Changes nothing before `commit`, and refuses a change of an immutable field. */
  plan(item: ItemOf<R>, current: Stored | undefined, request: ChangeRequest<R>): Awaitable<ItemPlan<Stored>>
  /** A resource file passes all items of this resource and tenant that it prunes, `current` included, as the same array in every call. */
  planDeletion(current: Stored, request: ChangeRequest<R>, pruned?: readonly Stored[]): Awaitable<ItemPlan<Stored>>
  /** Plans all of a file's changes of an interdependent resource. */
  planAll?(
    edits: readonly Edit<R, Stored>[],
    request: ChangeRequest<R>,
  ): Awaitable<Pick<ItemPlan<Stored>, 'effects'> & { commit(): Promise<void> }>
  /** Resolves when the committed changes are in effect. A resource file calls it once for many changes. */
  afterWrite?(): Promise<void>
  /** Whether the item has ended by itself. A resource file may still have it. */
  hasExpired?(item: ItemOf<R>): boolean
}

export interface BoundResource {
  readonly resource: Resource
  readonly binding: Binding<Resource, unknown>
}

/** Another writer changed the item between a plan and its commit. */
export class StaleItem extends PlatformError {
  constructor(resource: Resource, key: Fields) {
    super(
      ERROR_CODES.preconditionFailed,
      `the ${describeItem(resource, key)} was changed since it was read; read it again and repeat the edit`,
    )
  }
}

export function preconditionOf({ resource, binding }: BoundResource, key: Fields, current: unknown): Precondition<unknown> {
  const itemOf = (stored: unknown): Fields | undefined => (stored === undefined ? undefined : binding.itemOf(stored))
  const expected = itemOf(current)
  return (stored) => {
    if (!areEqual(resource, itemOf(stored), expected)) throw new StaleItem(resource, key)
  }
}

export type Row<Entry> = readonly [name: string, entry: Entry]

/** The storage half of a binding whose items are the entries of one table. */
export const tableStore = <Key, Entry>(table: ClusterTable<Entry>, nameOf: (key: Key) => string) => ({
  all: (): Iterable<Row<Entry>> => table.entries,
  async find(key: Key): Promise<Row<Entry> | undefined> {
    const entry = await table.read(nameOf(key))
    return entry === undefined ? undefined : [nameOf(key), entry]
  },
  /** The `commit` that stores `entry`, or deletes with undefined. */
  writing: (name: string, entry: Entry | undefined) => (precondition: Precondition<Row<Entry>>) =>
    table.update(name, (current) => {
      precondition(current === undefined ? undefined : [name, current])
      return entry
    }),
})
