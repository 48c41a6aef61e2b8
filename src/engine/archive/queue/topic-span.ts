// SPDX-License-Identifier: Apache-2.0
// Measures one topic's records from a position on, by the topic's index. Each index row is read once, however busy the other topics are.
import { must } from '#base/assert'
import type { Position } from '#contract/client/engine-client'
import type { StripeMachine } from '../../log/stripe-machine.ts'
import { sharesOfTopic } from '../../log/topic/topic-share.ts'

/** The index row of a relocated run contains its records. */
const ROWS_STEP = 32

export class TopicSpan {
  readonly from: Position
  to: Position
  /** The size of the topic's records in [from, to), without those in a chunk that begins before `from`. */
  bytes = 0
  readonly #machine: StripeMachine
  readonly #topic: string

  constructor(machine: StripeMachine, topic: string, from: Position) {
    this.#machine = machine
    this.#topic = topic
    this.from = this.to = from
  }

  /** Moves `to` to the chunk boundary at which the span has this size, or to the end of the stored records. Rejects with dataDamaged. */
  async grow(bytesMax: number): Promise<void> {
    const { log, dictionary } = must(this.#machine.stored, 'a log with archives is stored')
    const end = this.#machine.tail.storedEnd
    const topic = await dictionary.find(this.#topic)
    while (topic !== undefined && this.to < end) {
      const shares = await sharesOfTopic(log, topic.id, this.to, end, ROWS_STEP)
      for (const { base, bytes } of shares) {
        this.to = base
        if (this.bytes >= bytesMax) return
        this.bytes += bytes
        this.to++
      }
      if (shares.length < ROWS_STEP) this.to = end
    }
  }
}
