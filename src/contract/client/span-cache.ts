// SPDX-License-Identifier: Apache-2.0
// A copy in memory of the root store's items under one prefix, for jobs that poll them. It is read on first use and then follows a
// watch, so polling costs no I/O (D-3410). It may lag, like any stale read.
import { must } from '#base/assert'
import { keyAfter, prefixEnd } from '#base/binary/bytes'
import { ignoreFailure } from '#base/error'
import type { KvClient, KvItem, KvReadOptions, KvRevision, KvWatch } from './kv-client.ts'

const READ: KvReadOptions = { consistency: 'stale', deadlineMs: 5_000 }

export class SpanCache<Value> {
  readonly #kv: Pick<KvClient, 'range' | 'watch'>
  readonly #prefix: Buffer
  readonly #decode: (item: KvItem) => Value
  #current: ReadonlyMap<string, Value> | undefined
  #loading: Promise<ReadonlyMap<string, Value>> | undefined

  /** The owner of `kv` ends the watch. */
  constructor(kv: Pick<KvClient, 'range' | 'watch'>, prefix: string, decode: (item: KvItem) => Value) {
    this.#kv = kv
    this.#prefix = Buffer.from(prefix)
    this.#decode = decode
  }

  /** Undefined until `get` has loaded the values, and after their watch has ended. */
  get current(): ReadonlyMap<string, Value> | undefined {
    return this.#current
  }

  /** The values, by what follows the prefix in their keys. */
  get(): Promise<ReadonlyMap<string, Value>> {
    this.#loading ??= this.#load().catch((error: unknown) => {
      this.#loading = undefined
      throw error
    })
    return this.#loading
  }

  async #load(): Promise<ReadonlyMap<string, Value>> {
    const values = new Map<string, Value>()
    const lt = prefixEnd(this.#prefix)
    let first: KvRevision | undefined
    for (let gte = this.#prefix; ; ) {
      const { revision, items, more } = await this.#kv.range({ gte, lt }, READ)
      first ??= revision
      for (const item of items) values.set(this.#nameOf(item), this.#decode(item))
      if (!more) break
      gte = keyAfter(must(items.at(-1), 'a page that is not the last has a pair').key)
    }
    // Later pages may be newer. The watch replays those changes, and ends with the same values.
    void this.#follow(this.#kv.watch({ gte: this.#prefix, lt, fromRevision: first + 1, skipsProgress: true }), values)
    this.#current = values
    return values
  }

  /** Once the watch fails, ends or falls behind the history, the next `get` loads the values again. */
  async #follow(watch: KvWatch, values: Map<string, Value>): Promise<void> {
    for (;;) {
      const message = await watch.next().catch(ignoreFailure)
      if (message === undefined || message.kind === 'compacted') break
      for (const { kind, item } of message.kind === 'events' ? message.events : []) {
        if (kind === 'put') values.set(this.#nameOf(item), this.#decode(item))
        else values.delete(this.#nameOf(item))
      }
    }
    watch.close()
    this.#current = undefined
    this.#loading = undefined
  }

  #nameOf({ key }: KvItem): string {
    return key.toString('utf8', this.#prefix.length)
  }
}
