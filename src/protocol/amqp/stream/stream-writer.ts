// SPDX-License-Identifier: Apache-2.0
// Appends this node's messages to a stream, one batch at a time. A failed batch fails those behind it, so none overtakes another.
//
// Forwarded messages are deduplicated by the log's sequence table. The origin is the record's publisher, and its sequence is
// both the record's sequence and its epoch. The log drops a record whose sequence it knows, or whose epoch is stale. After the commit,
// the sequences are released under the next epoch, which leaves one high-water mark per origin.
import { Ring } from '#base/collection/ring'
import { ignoreFailure } from '#base/error'
import type { AppendOutcome, LogId } from '#contract/client/engine-client'
import type { EnqueueListener, EnqueueOutcome, NewQueueMessage, Origin } from '#contract/client/queue-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { ATTRIBUTE, PUBLISHER_NONE } from '#contract/record/record-batch'
import type { AmqpContext } from '../context.ts'
import type { AmqpMessage } from '../message.ts'
import type { Destination } from '../routing/destination.ts'

const BATCH_BYTES_MAX = 512 * 1024
const PUBLISHED = 1 | ATTRIBUTE.headers
const FORWARDED = PUBLISHED | ATTRIBUTE.sequence | ATTRIBUTE.epoch

class PendingBatch {
  readonly builder = new RecordBatchBuilder(1024)
  readonly listeners: EnqueueListener[] = []
  readonly tags: number[] = []
  readonly origins: Origin[] = []
  bytes = 0
}

export class StreamWriter implements Destination {
  readonly kind = 'destination'
  readonly #context: AmqpContext
  readonly #log: LogId
  readonly #topic: string
  readonly #total: { pendingBytes: number }
  readonly #batches = new Ring<PendingBatch>()
  #isWriting = false

  /** `total` counts the unanswered bytes of all streams. */
  constructor(context: AmqpContext, log: LogId, topic: string, total: { pendingBytes: number }) {
    this.#context = context
    this.#log = log
    this.#topic = topic
    this.#total = total
  }

  deliver(_message: AmqpMessage, { headers, payload, origin }: NewQueueMessage, listener: EnqueueListener, tag: number): void {
    const bytes = headers.length + payload.length
    let batch = this.#batches.size === 0 ? undefined : this.#batches.at(this.#batches.size - 1)
    if (batch === undefined || batch.builder.size + bytes > BATCH_BYTES_MAX) {
      batch = new PendingBatch()
      this.#batches.push(batch)
    }
    const { builder } = batch
    const topic = builder.topic(this.#topic)
    if (origin === undefined) builder.append(topic, PUBLISHED, PUBLISHER_NONE, 0, -1, headers, payload, 0, payload.length)
    else {
      const { id, sequence } = origin
      builder.append(topic, FORWARDED, id, 0, sequence >>> 0, headers, payload, 0, payload.length, undefined, undefined, sequence)
      batch.origins.push(origin)
    }
    batch.listeners.push(listener)
    batch.tags.push(tag)
    batch.bytes += bytes
    this.#total.pendingBytes += bytes
    if (!this.#isWriting) this.#context.ports.clock.endOfTurn(() => void this.#writeAll())
    this.#isWriting = true
  }

  async #writeAll(): Promise<void> {
    const { engine } = this.#context
    // This node may learn of the stream before its log.
    if (engine.describe(this.#log) === undefined) await engine.partitions.catchUp([]).catch(ignoreFailure)
    for (let batch = this.#batches.shift(); batch !== undefined; batch = this.#batches.shift()) {
      const records = batch.builder.build()
      const outcome = await new Promise<AppendOutcome>((resolve) => engine.append(this.#log, records, resolve))
      if (outcome.kind === 'appended') {
        this.#answer(batch, 'stored')
        await this.#release(batch.origins).catch(ignoreFailure)
        continue
      }
      const failed = [batch, ...this.#batches.slice(0, this.#batches.size)]
      const isRemoved = outcome.kind === 'rejected' && outcome.reason === 'removed'
      this.#batches.clear()
      for (const one of failed) this.#answer(one, isRemoved ? 'deleted' : 'failed')
    }
    this.#isWriting = false
  }

  #answer({ listeners, tags, bytes }: PendingBatch, outcome: EnqueueOutcome): void {
    this.#total.pendingBytes -= bytes
    for (let index = 0; index < listeners.length; index++) listeners[index]?.onEnqueued(tags[index] as number, outcome)
  }

  /** Must finish before the next append, which would make this epoch stale. */
  async #release(origins: readonly Origin[]): Promise<void> {
    const epochs = new Map(origins.map(({ id, sequence }) => [id, sequence + 1]))
    await Promise.all(origins.map(({ id, sequence }) => this.#context.engine.release(id, sequence >>> 0, this.#log, epochs.get(id))))
  }
}
