// SPDX-License-Identifier: Apache-2.0
// An in-memory copy of a state machine's counter, updated as the local replica applies entries.
import type { KvOperation } from '#base/port/kv'
import { decodeCount } from '../codec/count-codec.ts'
import type { GroupClient } from './group-client.ts'

export class AppliedCount {
  readonly #group: GroupClient
  readonly #key: Buffer
  readonly #crash: (reason: Error) => void
  readonly #stopListening: readonly (() => void)[]
  #value = 0
  /** Writes observed so far. A load that overlaps a write may be stale and is discarded. */
  #writes = 0
  /** The number of snapshot installations at the last load. */
  #replacements: number

  constructor(group: GroupClient, key: Buffer, crash: (reason: Error) => void) {
    this.#group = group
    this.#key = key
    this.#crash = crash
    const { signal } = group
    this.#replacements = signal.replacements
    this.#stopListening = [signal.observeWrites((writes) => this.#onWrites(writes)), signal.listen(() => this.#reloadAfterSnapshot())]
  }

  get value(): number {
    return this.#value
  }

  async load(): Promise<void> {
    const writes = this.#writes
    const stored = await this.#group.kv.get(this.#key)
    if (this.#writes === writes) this.#value = decodeCount(stored)
  }

  stop(): void {
    for (const stopListening of this.#stopListening) stopListening()
  }

  #onWrites(writes: readonly KvOperation[]): void {
    for (const { key, value } of writes) {
      if (key.length !== this.#key.length || !key.equals(this.#key)) continue
      this.#writes++
      this.#value = decodeCount(value)
    }
  }

  /** Reloads after a snapshot, which reports no individual writes. */
  #reloadAfterSnapshot(): void {
    const { isReplacing, replacements } = this.#group.signal
    if (isReplacing || replacements === this.#replacements) return
    this.#replacements = replacements
    this.load().catch(this.#crash)
  }
}
