// SPDX-License-Identifier: Apache-2.0
// What a remote member has recently declined to read. Only its own node knows its permissions, so the dispatcher learns them from
// its answers, and forgets them after a while in case they have changed.
import type { Clock } from '#base/port/clock'
import type { LogId } from '#contract/client/engine-client'
import { isCopyTopic } from '#contract/record/copy-origin'
import type { RecordBatch, RecordCursor } from '#contract/record/record-batch'

const REMEMBER_MS = 3_000
const NAMES_MAX = 16_384

/** Permission to read a copy depends on its origin, and to read any other record only on its topic. */
function nameOf(log: LogId, batch: RecordBatch, cursor: RecordCursor): string {
  const topic = batch.topics[cursor.topic] as string
  return isCopyTopic(topic) ? `\0${log} ${cursor.position}` : topic
}

export class DeclinedRecords {
  readonly #names = new Set<string>()
  readonly #clock: Clock
  readonly #onForgotten: () => void

  constructor(clock: Clock, onForgotten: () => void) {
    this.#clock = clock
    this.#onForgotten = onForgotten
  }

  /** The member gets no records meanwhile. Forgetting one early could send it back and forth between the members. */
  get isFull(): boolean {
    return this.#names.size >= NAMES_MAX
  }

  has(log: LogId, batch: RecordBatch, cursor: RecordCursor): boolean {
    return this.#names.has(nameOf(log, batch, cursor))
  }

  add(log: LogId, batch: RecordBatch, cursor: RecordCursor): void {
    if (this.#names.size === 0)
      this.#clock.after(REMEMBER_MS, () => {
        this.#names.clear()
        this.#onForgotten()
      })
    this.#names.add(nameOf(log, batch, cursor))
  }
}
