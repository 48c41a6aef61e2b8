// SPDX-License-Identifier: Apache-2.0
// Another node that has subscribers for what clients publish here and nobody stores.
import type { Counter } from '#base/port/metrics'
import type { DuplexListener, RpcDuplex } from '#contract/client/cluster/rpc'
import type { LogId } from '#contract/client/engine-client'
import type { RecordBatch } from '#contract/record/record-batch'
import { InterestTable } from '../interest/interest-table.ts'
import { decodeChange, encodeBatch, encodeWanted } from './passing-wire.ts'
import { WantedPart } from './wanted-part.ts'

/** What waits for a node that reads slowly. Above it messages are dropped: nobody has stored them, and nobody waits for them. */
const QUEUE_BYTES_MAX = 16 * 1024 * 1024

export class PassingTarget implements DuplexListener {
  readonly #stream: RpcDuplex
  /** A filter may be told of twice when a stream begins. */
  readonly #filters = new Set<string>()
  readonly #interest = new InterestTable()
  readonly #wanted = new WantedPart()
  readonly #dropped: Counter
  readonly #onEnd: (target: PassingTarget) => void
  #queue: Buffer[] = []
  #queueBytes = 0
  #isFull = false

  constructor(stream: RpcDuplex, dropped: Counter, onEnd: (target: PassingTarget) => void) {
    this.#stream = stream
    this.#dropped = dropped
    this.#onEnd = onEnd
  }

  /** Passes on what the node wants of a batch. */
  offer(log: LogId, committed: RecordBatch): void {
    const batch = this.#wanted.of(committed, this.#interest)
    if (batch === undefined) return
    if (!this.#isFull) this.#isFull = !this.#stream.write(encodeBatch(log, batch))
    else if (this.#queueBytes + batch.bytes.length > QUEUE_BYTES_MAX) this.#dropped.add(batch.recordCount)
    else {
      const frame = encodeBatch(log, batch)
      this.#queue.push(frame)
      this.#queueBytes += frame.length
    }
  }

  onMessage(frame: Buffer): void {
    const { kind, change, filters } = decodeChange(frame)
    for (const filter of filters) {
      if (kind === 'drops') {
        if (this.#filters.delete(filter)) this.#interest.remove(filter)
      } else if (!this.#filters.has(filter)) {
        this.#filters.add(filter)
        this.#interest.add(filter)
      }
    }
    // What was committed before is not held back: it came before the subscription.
    this.#stream.write(encodeWanted(change))
  }

  onDrain(): void {
    this.#isFull = false
    let sent = 0
    while (!this.#isFull && sent < this.#queue.length) {
      const frame = this.#queue[sent++] as Buffer
      this.#queueBytes -= frame.length
      this.#isFull = !this.#stream.write(frame)
    }
    this.#queue = this.#queue.slice(sent)
  }

  onEnd(): void {
    this.#onEnd(this)
  }
}
