// SPDX-License-Identifier: Apache-2.0
// The base of a `Kv` that wraps another one and overrides only some calls.
import { must } from '../assert.ts'
import type { Kv, KvIterator, KvOperation, KvPair, KvRange, KvVerification, KvWriteOptions, SalvageIterator } from './kv.ts'
import type { ScrubCursor } from './scrub.ts'

export abstract class ForwardingKv implements Kv {
  readonly #kv: Kv

  constructor(kv: Kv) {
    this.#kv = kv
  }

  get(key: Buffer): Promise<Buffer | undefined> {
    return this.#kv.get(key)
  }

  getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    return this.#kv.getMany(keys)
  }

  write(batch: readonly KvOperation[], options: KvWriteOptions): Promise<void> {
    return this.#kv.write(batch, options)
  }

  scan(range: KvRange): Promise<readonly KvPair[]> {
    return this.#kv.scan(range)
  }

  verify(range: KvRange): Promise<KvVerification> {
    return this.#kv.verify(range)
  }

  iterate(range: KvRange): KvIterator {
    return this.#kv.iterate(range)
  }

  async scrub(cursor: ScrubCursor): Promise<readonly string[]> {
    return (await this.#kv.scrub?.(cursor)) ?? []
  }

  knownFlaw(): string | undefined {
    return this.#kv.knownFlaw?.()
  }

  salvage(range: KvRange): SalvageIterator {
    return must(this.#kv.salvage?.(range), 'only a store with corrupt files is salvaged')
  }

  async compact(range: KvRange): Promise<void> {
    await this.#kv.compact?.(range)
  }

  async removeObsoleteFiles(): Promise<void> {
    await this.#kv.removeObsoleteFiles?.()
  }

  tableBytes(): number {
    return this.#kv.tableBytes?.() ?? 0
  }

  async rangeBytes(range: KvRange): Promise<number> {
    return (await this.#kv.rangeBytes?.(range)) ?? 0
  }

  close(): Promise<void> {
    return this.#kv.close()
  }
}
