// SPDX-License-Identifier: Apache-2.0
// Keeps the result of a stale read until a watch reports a change in its span, so that polling an idle span costs no I/O (D-2912).
import { ignoreFailure } from '#base/error'
import type { KvClient, KvSpan, KvWatch } from '#contract/client/kv-client'
import { READ } from './claimed-keys.ts'

export class SpanCache<Value> {
  readonly #kv: Pick<KvClient, 'get' | 'watch'>
  readonly #span: KvSpan
  readonly #read: () => Promise<Value>
  /** The result, while it is known and unchanged. */
  current: Value | undefined
  #value: Promise<Value> | undefined

  /** The owner of `kv` ends the watch. */
  constructor(kv: Pick<KvClient, 'get' | 'watch'>, span: KvSpan, read: () => Promise<Value>) {
    this.#kv = kv
    this.#span = span
    this.#read = read
  }

  get(): Promise<Value> {
    this.#value ??= this.#load().catch((error: unknown) => {
      this.#value = undefined
      throw error
    })
    return this.#value
  }

  async #load(): Promise<Value> {
    const { revision } = await this.#kv.get(this.#span.gte, { ...READ, consistency: 'stale' })
    const value = await this.#read()
    void this.#expireBy(this.#kv.watch({ ...this.#span, fromRevision: revision + 1 }))
    this.current = value
    return value
  }

  /** A watch that fails or ends counts as a change. */
  async #expireBy(watch: KvWatch): Promise<void> {
    for (let isUnchanged = true; isUnchanged; ) isUnchanged = (await watch.next().catch(ignoreFailure))?.kind === 'progress'
    watch.close()
    this.current = undefined
    this.#value = undefined
  }
}
