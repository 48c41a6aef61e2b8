// SPDX-License-Identifier: Apache-2.0
// Batches the records dispatched to one remote node in an event-loop turn into one frame per log.
import type { Clock } from '#base/port/clock'
import type { LogId, Position } from '#contract/client/engine-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import type { RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { encodeDispatched } from './share-wire.ts'

const FRAME_BYTES_MAX = 64 * 1024
/** Farthest that a record can be from the base position of its batch. */
const DISTANCE_MAX = 0xffff_ffff

class OpenBatch {
  readonly builder = new RecordBatchBuilder()
  memberNumbers: number[] = []
  base: Position = 0
  appendTimeMs = 0
}

export class DispatchBatcher {
  readonly #clock: Clock
  readonly #write: (frame: Buffer) => void
  readonly #open = new Map<LogId, OpenBatch>()
  #isScheduled = false

  constructor(clock: Clock, write: (frame: Buffer) => void) {
    this.#clock = clock
    this.#write = write
  }

  add(memberNumber: number, log: LogId, batch: RecordBatch, cursor: RecordCursor): void {
    let open = this.#open.get(log)
    if (open === undefined) {
      open = new OpenBatch()
      this.#open.set(log, open)
    }
    const { builder } = open
    const { position } = cursor
    // A requeued record may lie before the base position.
    if (builder.recordCount > 0 && (position < open.base || position - open.base > DISTANCE_MAX || builder.size >= FRAME_BYTES_MAX))
      this.#close(log, open)
    if (builder.recordCount === 0) {
      open.base = position
      open.appendTimeMs = batch.appendTimeMs
    }
    builder.copy(batch, cursor, builder.topic(batch.topics[cursor.topic] as string), open.base)
    open.memberNumbers.push(memberNumber)
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#clock.endOfTurn(this.flush)
  }

  readonly flush = (): void => {
    this.#isScheduled = false
    for (const [log, open] of this.#open) {
      // Free the builder of a log that was idle in this turn.
      if (open.memberNumbers.length === 0) this.#open.delete(log)
      else this.#close(log, open)
    }
  }

  #close(log: LogId, open: OpenBatch): void {
    const batch = open.builder.build()
    batch.stamp(open.base, open.appendTimeMs, 0)
    this.#write(encodeDispatched(log, open.memberNumbers, batch))
    open.memberNumbers = []
  }
}
