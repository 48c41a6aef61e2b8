// SPDX-License-Identifier: Apache-2.0
// Reads a group's local state safely. Installing a snapshot is not atomic, so a read that overlaps one is discarded and repeated.
import type { Kv, KvPair, KvRange } from '#base/port/kv'
import type { AppliedSignal } from '../applied-signal.ts'
import { TableHeads } from './table-heads.ts'

export type StateReads = Pick<Kv, 'get' | 'getMany' | 'scan'>

/** Reads that all pass through `run`, which supplies the store and may repeat them. */
export const readsThrough = (run: <T>(read: (kv: StateReads) => Promise<T>) => Promise<T>): StateReads => ({
  get: (key) => run((kv) => kv.get(key)),
  getMany: (keys) => run((kv) => kv.getMany(keys)),
  scan: (range) => run((kv) => kv.scan(range)),
})

export class ReplicaReads implements StateReads {
  /** Stops following the signal. */
  readonly close: () => void
  readonly #kv: Kv
  readonly #signal: AppliedSignal
  readonly #heads = new TableHeads()
  /** The signal's count of replacements since which the heads are valid. */
  #replacements = 0

  constructor(kv: Kv, signal: AppliedSignal) {
    this.#kv = kv
    this.#signal = signal
    this.close = signal.observeWrites((writes) => this.#heads.onWrites(writes))
  }

  get(key: Buffer): Promise<Buffer | undefined> {
    return this.stableRead((kv) => kv.get(key))
  }

  getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    return this.stableRead((kv) => kv.getMany(keys))
  }

  scan(range: KvRange): Promise<readonly KvPair[]> {
    return this.stableRead((kv) => {
      if (!TableHeads.covers(range)) return kv.scan(range)
      if (this.#replacements !== this.#signal.replacements) this.#heads.clear()
      this.#replacements = this.#signal.replacements
      return this.#heads.scan(kv, range)
    })
  }

  /** Repeats `read` until a run does not overlap a snapshot installation. */
  async stableRead<T>(read: (kv: Kv) => Promise<T>): Promise<T> {
    for (;;) {
      while (this.#signal.isReplacing) await this.#replaced()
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
