// SPDX-License-Identifier: Apache-2.0
// Reads a group's local state safely. Installing a snapshot is not atomic, so a read that overlaps one is discarded and repeated.
import type { Kv, KvPair, KvRange } from '#base/port/kv'
import type { AppliedSignal } from '../applied-signal.ts'

export type StateReads = Pick<Kv, 'get' | 'getMany' | 'scan'>

/** Reads that all pass through `run`, which supplies the store and may repeat them. */
export const readsThrough = (run: <T>(read: (kv: StateReads) => Promise<T>) => Promise<T>): StateReads => ({
  get: (key) => run((kv) => kv.get(key)),
  getMany: (keys) => run((kv) => kv.getMany(keys)),
  scan: (range) => run((kv) => kv.scan(range)),
})

export class ReplicaReads implements StateReads {
  readonly #kv: Kv
  readonly #signal: AppliedSignal

  constructor(kv: Kv, signal: AppliedSignal) {
    this.#kv = kv
    this.#signal = signal
  }

  get(key: Buffer): Promise<Buffer | undefined> {
    return this.stableRead((kv) => kv.get(key))
  }

  getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    return this.stableRead((kv) => kv.getMany(keys))
  }

  scan(range: KvRange): Promise<readonly KvPair[]> {
    return this.stableRead((kv) => kv.scan(range))
  }

  /** Repeats `read` until a run does not overlap a snapshot installation. */
  async stableRead<T>(read: (kv: Kv) => Promise<T>): Promise<T> {
    for (;;) {
      if (this.#signal.isReplacing) await this.#replaced()
      const { replacements } = this.#signal
      const found = await read(this.#kv)
      if (this.#signal.replacements === replacements) return found
    }
  }

  #replaced(): Promise<void> {
    return new Promise((resolve) => {
      const stopListening = this.#signal.listen(() => {
        if (this.#signal.isReplacing) return
        stopListening()
        resolve()
      })
    })
  }
}
