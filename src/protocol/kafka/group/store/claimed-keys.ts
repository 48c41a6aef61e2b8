// SPDX-License-Identifier: Apache-2.0
// The keys of one claimed resource in one key-value store. Every write is conditional on the revision of this node's claim in that store.

import { must } from '#base/assert'
import { keyAfter } from '#base/binary/bytes'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { KvAction, KvItem, KvRangeRequest, KvReadOptions, KvRevision, KvShard } from '#contract/client/kv-client'
import { claimKey, type KeySpace, spanOf, statePrefix } from './group-keys.ts'
import { WRITE_ACTIONS_MAX, WRITE_BYTES_MAX, type WriteBatcher } from './write-batcher.ts'

/** The name of a key of the resource, and its new value; undefined to delete it. */
export type Change = readonly [string, Buffer | undefined]

export interface BatchedStore {
  readonly kv: KvShard
  readonly writes: WriteBatcher
}

/** A client that waits longer for a coordinator is better off looking for another. */
export const READ: KvReadOptions = { deadlineMs: 5_000 }

/** One write at a time, and none after a rejection. Methods reject with fenced when the claim has been replaced. */
export class ClaimedKeys {
  readonly revision: KvRevision
  readonly #store: BatchedStore
  readonly #claim: Buffer
  readonly #prefix: Buffer
  /** Size of each value that was read or written, by name. */
  readonly #sizes = new Map<string, number>()

  private constructor(store: BatchedStore, space: KeySpace, id: string, revision: KvRevision) {
    this.revision = revision
    this.#store = store
    this.#claim = claimKey(space, id)
    this.#prefix = statePrefix(space, id)
  }

  /** Replaces the claim with revision `former`, which is 0 if there is none. */
  static async claim(store: BatchedStore, space: KeySpace, id: string, former: KvRevision, value: Buffer): Promise<ClaimedKeys> {
    return new ClaimedKeys(store, space, id, await new ClaimedKeys(store, space, id, former).replaceClaim(value))
  }

  get names(): readonly string[] {
    return [...this.#sizes.keys()]
  }

  /** The values by name. They fit together only if the claim is confirmed afterwards. */
  async read(): Promise<ReadonlyMap<string, Buffer>> {
    const items = await readAll(this.#store.kv, spanOf(this.#prefix), READ)
    const values = new Map(items.map(({ key, value }) => [key.toString('hex', this.#prefix.length), value]))
    for (const [name, { length }] of values) this.#sizes.set(name, length)
    return values
  }

  async confirm(): Promise<void> {
    const { item } = await this.#store.kv.get(this.#claim, READ)
    if (item?.modRevision !== this.revision) throw fenced()
  }

  /** Deletes the claim if `value` is undefined. Nothing can be written afterwards. */
  replaceClaim(value: Buffer | undefined): Promise<KvRevision> {
    return this.#guarded([actionOf(this.#claim, value)], 2 * this.#claim.length + (value?.length ?? 0))
  }

  /** Deletes the values in key order, which puts the head before its chunks. */
  clear(): Promise<void> {
    return this.write([...this.names].sort().map((name) => [name, undefined]))
  }

  /** Writes in order, in as few transactions as the store's limits allow. */
  async write(changes: readonly Change[]): Promise<void> {
    const claim = this.#claim
    let actions: KvAction[] = []
    let bytes = claim.length
    for (const [name, value] of changes) {
      const key = Buffer.concat([this.#prefix, Buffer.from(name, 'hex')])
      const cost = key.length + Math.max(value?.length ?? 0, this.#sizes.get(name) ?? 0)
      if (actions.length === WRITE_ACTIONS_MAX || bytes + cost > WRITE_BYTES_MAX) {
        await this.#guarded(actions, bytes)
        actions = []
        bytes = claim.length
      }
      actions.push(actionOf(key, value))
      bytes += cost
      if (value === undefined) this.#sizes.delete(name)
      else this.#sizes.set(name, value.length)
    }
    if (actions.length > 0) await this.#guarded(actions, bytes)
  }

  async #guarded(actions: readonly KvAction[], bytes: number): Promise<KvRevision> {
    const revision = await this.#store.writes.write({ claim: this.#claim, revision: this.revision, actions, bytes })
    if (revision === undefined) throw fenced()
    return revision
  }
}

export async function readAll(kv: KvShard, span: KvRangeRequest, options: KvReadOptions): Promise<readonly KvItem[]> {
  const all: KvItem[] = []
  for (let { gte } = span; ; ) {
    const { items, more } = await kv.range({ ...span, gte }, options)
    all.push(...items)
    if (!more) return all
    gte = keyAfter(must(items.at(-1), 'a page that is not the last has a pair').key)
  }
}

const actionOf = (key: Buffer, value: Buffer | undefined): KvAction =>
  value === undefined ? { kind: 'delete', key } : { kind: 'put', key, value }

const fenced = (): PlatformError => new PlatformError(ERROR_CODES.fenced, 'another node has become the coordinator')
