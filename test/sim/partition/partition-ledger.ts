// SPDX-License-Identifier: Apache-2.0
// The acknowledged records of one partition, against which every read is checked.
import type { EngineClient, LogId, PartitionName, Position } from '#contract/client/engine-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { NO_PRODUCER } from '#contract/record/packed-record'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { SimFailure } from '../world/world.ts'

const MESSAGES_PER_RECORD = 2
const READ_BYTES = 16_384

export class PartitionViolation extends SimFailure {
  readonly checker = 'partition'
}

export class PartitionLedger {
  readonly name: PartitionName
  /** The end of the acknowledged records. */
  end: Position = 0
  /** The highest position that a trim was requested for. */
  trimmed: Position = 0
  readonly #payloads = new Map<Position, string>()
  /** Every payload that was sent, with its position once that is known. */
  readonly #positions = new Map<string, Position | undefined>()

  constructor(name: PartitionName) {
    this.name = name
  }

  /** Appends a packed record with a unique payload. Resolves with whether it was acknowledged. */
  async produce(engine: EngineClient, log: LogId, bytes: number): Promise<boolean> {
    const payload = `${this.name.index}/${this.#positions.size}`.padEnd(bytes, '.')
    this.#positions.set(payload, undefined)
    const builder = new RecordBatchBuilder()
    const fields = { count: MESSAGES_PER_RECORD, newestMs: 0, producer: NO_PRODUCER, producerEpoch: 0, firstSequence: 0 }
    builder.appendPacked(builder.topic(this.name.topic), fields, Buffer.from(payload))
    const position = await new Promise<Position | undefined>((resolve) =>
      engine.append(log, builder.build(), (outcome) => resolve(outcome.kind === 'appended' ? outcome.basePosition : undefined)),
    )
    if (position === undefined) return false
    this.#observe(position, payload)
    this.end = Math.max(this.end, position + MESSAGES_PER_RECORD)
    return true
  }

  /** Reads the whole partition, which may lack only trimmed records. Resolves with its end on that node. */
  async verify(engine: EngineClient, log: LogId): Promise<Position> {
    for (let from = 0; ; ) {
      const { batches, next, atEnd } = await engine.read({ log, from, filters: [this.name.topic], bytesMax: READ_BYTES, asStored: true })
      for (const batch of batches) from = this.#verifyBatch(batch, from)
      this.#checkGap(from, next)
      // Like a Kafka fetch, it never reads from beyond the node's end offset.
      if (atEnd || next >= engine.extent(log).end) return next
      from = next
    }
  }

  #verifyBatch(batch: RecordBatch, from: Position): Position {
    const cursor = new RecordCursor()
    let next = from
    for (cursor.reset(batch); cursor.next(); next = cursor.position + cursor.count) {
      this.#checkGap(next, cursor.position)
      this.#observe(cursor.position, batch.bytes.toString('latin1', cursor.payloadStart, cursor.end))
    }
    return next
  }

  #checkGap(expected: Position, found: Position): void {
    if (found < expected || found > Math.max(expected, this.trimmed)) this.#fail(`a read continues at ${found} instead of ${expected}`)
  }

  #observe(position: Position, payload: string): void {
    if (!this.#positions.has(payload)) this.#fail(`nobody sent the record at ${position}`)
    if ((this.#payloads.get(position) ?? payload) !== payload)
      this.#fail(`position ${position} holds both ${this.#payloads.get(position)?.slice(0, 12)} and ${payload.slice(0, 12)}`)
    if ((this.#positions.get(payload) ?? position) !== position) this.#fail(`the record at ${position} is a duplicate`)
    this.#payloads.set(position, payload)
    this.#positions.set(payload, position)
  }

  #fail(what: string): never {
    throw new PartitionViolation(`partition ${this.name.index}: ${what}`)
  }
}
