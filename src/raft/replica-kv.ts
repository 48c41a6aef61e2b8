// SPDX-License-Identifier: Apache-2.0
// One replica's access to the node's key-value store. Background work may outlive a dropped replica, and its keys may by then belong to a
// successor. Revoking the access closes all such writers at once.
import { ForwardingKv } from '#base/port/forwarding-kv'
import type { KvIterator, KvOperation, KvPair, KvRange, KvWriteOptions } from '#base/port/kv'

const NO_PAIRS: KvIterator = Object.freeze({ next: async () => [], close: async () => {} })

export class ReplicaKv extends ForwardingKv {
  #isRevoked = false
  #writesInFlight = 0
  #onIdle: (() => void) | undefined

  /** From now on the store appears empty, and writes are discarded. Resolves when those in flight have ended. Call it once. */
  async revoke(): Promise<void> {
    this.#isRevoked = true
    if (this.#writesInFlight === 0) return
    await new Promise<void>((resolve) => {
      this.#onIdle = resolve
    })
  }

  override write(batch: readonly KvOperation[], options: KvWriteOptions): Promise<void> {
    if (this.#isRevoked) return Promise.resolve()
    const written = super.write(batch, options)
    this.#writesInFlight++
    written.then(this.#onWritten, this.#onWritten)
    return written
  }

  override get(key: Buffer): Promise<Buffer | undefined> {
    return this.#isRevoked ? Promise.resolve(undefined) : super.get(key)
  }

  override getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    return this.#isRevoked ? Promise.resolve(keys.map(() => undefined)) : super.getMany(keys)
  }

  override scan(range: KvRange): Promise<readonly KvPair[]> {
    return this.#isRevoked ? Promise.resolve([]) : super.scan(range)
  }

  override iterate(range: KvRange): KvIterator {
    return this.#isRevoked ? NO_PAIRS : super.iterate(range)
  }

  readonly #onWritten = (): void => {
    if (--this.#writesInFlight === 0) this.#onIdle?.()
  }
}
