// SPDX-License-Identifier: Apache-2.0
// Notifies a node's services when a group's state machine has written to the store. Listeners receive no payload and read the store
// themselves, so nothing queues up for them. Write observers receive the writes.
import type { KvOperation } from '#base/port/kv'

/** Called after each batch is stored, with the last write to each key. */
export type WriteObserver = (writes: readonly KvOperation[]) => void

export class AppliedSignal {
  readonly #listeners = new Set<() => void>()
  readonly #observers = new Set<WriteObserver>()
  #changes = 0
  #replacements = 0
  #isReplacing = false

  /** True while a snapshot is being installed and the store holds only part of the state. */
  get isReplacing(): boolean {
    return this.#isReplacing
  }

  /** How often the signal was raised. */
  get changes(): number {
    return this.#changes
  }

  /** The number of snapshot installations started so far. */
  get replacements(): number {
    return this.#replacements
  }

  /** The listener must neither block nor throw. Returns a function that unsubscribes. */
  listen(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => {
      this.#listeners.delete(listener)
    }
  }

  /** Like `listen`, with the writes. Changes made by installing a snapshot are not reported. */
  observeWrites(observer: WriteObserver): () => void {
    this.#observers.add(observer)
    return () => {
      this.#observers.delete(observer)
    }
  }

  /** `writes` is empty if the whole state was replaced. */
  raise(writes: readonly KvOperation[] = NONE): void {
    this.#changes++
    if (writes.length > 0) for (const observer of this.#observers) observer(writes)
    for (const listener of this.#listeners) listener()
  }

  beginReplacement(): void {
    this.#replacements++
    this.#isReplacing = true
  }

  endReplacement(): void {
    this.#isReplacing = false
    this.raise()
  }
}

const NONE: readonly KvOperation[] = Object.freeze([])
