// SPDX-License-Identifier: Apache-2.0
// Stores rejected records in the topic '$dlq/NAME', with their original payload and properties plus these user properties:
//
//   dlq-reason, dlq-topic, dlq-id, dlq-time, dlq-qos, dlq-retain      why it was refused, and the record as it was
//   dlq-destination                                                   for a source: the local topic that it was meant for
//   dlq-id, dlq-carried                                               the sink accepted it later, which cancels the dead letters with this id
//
// The topic alone determines which dead letters remain. A crash between a replay and its marker causes one duplicate.

import type { Counter } from '#base/port/metrics'
import type { AppendOutcome, StorageType } from '#contract/client/engine-client'
import type { MessageProperties } from '#contract/client/message-client'
import type { QuotaGuard } from '#contract/client/quota-guard'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { ORIGIN_PROPERTY } from '#contract/record/copy-origin'
import { AUTHOR_ATTRIBUTES, encodeAuthor, type RecordAuthor } from '#contract/record/record-author'
import { ATTRIBUTE, PUBLISHER_NONE } from '#contract/record/record-batch'
import { DEAD_LETTER, type ShardStore } from '#messaging'
import type { SinkRecord } from '../sink/sink.ts'
import type { ConnectorStatus } from './connector-status.ts'

export const deadLetterTopic = (connector: string): string => `$dlq/${connector}`

/** Names of user properties. */
export const DLQ_PROPERTY = Object.freeze({
  ...DEAD_LETTER,
  id: 'dlq-id',
  timeMs: 'dlq-time',
  qos: 'dlq-qos',
  retain: 'dlq-retain',
  carried: 'dlq-carried',
})

const REASON_CHARACTERS_MAX = 500
const NOTHING = Buffer.alloc(0)

export interface DeadLetterDeps {
  readonly store: Pick<ShardStore, 'logOf' | 'append'>
  /** Must be durable. */
  readonly storage: StorageType
  readonly frame: { readonly encode: (properties: MessageProperties) => Buffer }
  readonly counters: { readonly deadLetters: Counter }
  readonly quota: QuotaGuard | undefined
}

export class DeadLetters {
  /** Dead letters stored since the connector started on this node. */
  count = 0
  readonly #deps: DeadLetterDeps
  readonly #topic: string
  readonly #status: ConnectorStatus
  #awaitsSpace = false

  constructor(deps: DeadLetterDeps, connector: string, status: ConnectorStatus) {
    this.#deps = deps
    this.#topic = deadLetterTopic(connector)
    this.#status = status
  }

  /** Resolves with true when the record is stored, with false when it has to be tried again. */
  async add(record: SinkRecord & { readonly original?: SinkRecord | undefined }, reason: string, destination?: string): Promise<boolean> {
    const { quota, counters } = this.#deps
    if (quota !== undefined && quota.storage.copySpace('log') <= 0) {
      this.#awaitsSpace = true
      this.#status.failed('retrying', `a dead letter cannot be stored: ${quota.refuse('storedBytes')}`)
      return false
    }
    if (this.#awaitsSpace) this.#status.succeeded()
    this.#awaitsSpace = false
    const { id, topic, timeMs, qos, retain } = record
    const { properties, payload } = record.original ?? record
    const isStored = await this.#append(payload, record.author, {
      ...properties,
      userProperties: [
        ...(properties.userProperties ?? []),
        [DLQ_PROPERTY.reason, this.#status.redact(reason).slice(0, REASON_CHARACTERS_MAX).replaceAll('\0', '')],
        [DLQ_PROPERTY.topic, topic],
        ...(destination === undefined ? [] : [[ORIGIN_PROPERTY.destination, destination] as const]),
        [DLQ_PROPERTY.id, id],
        [DLQ_PROPERTY.timeMs, String(timeMs)],
        [DLQ_PROPERTY.qos, String(qos)],
        [DLQ_PROPERTY.retain, String(retain)],
      ],
    })
    if (!isStored) return false
    this.count++
    counters.deadLetters.add(1)
    this.#status.refused(reason)
    return true
  }

  /** Marks a dead letter as replayed. Resolves with false when the append must be retried. */
  carried(id: string): Promise<boolean> {
    return this.#append(NOTHING, undefined, {
      userProperties: [
        [DLQ_PROPERTY.id, id],
        [DLQ_PROPERTY.carried, 'true'],
      ],
    })
  }

  async #append(payload: Buffer, author: RecordAuthor | undefined, properties: MessageProperties): Promise<boolean> {
    const { store, storage, frame, quota } = this.#deps
    const builder = new RecordBatchBuilder()
    const place = builder.topic(this.#topic)
    const key = author && encodeAuthor(author)
    const attributes = 1 | ATTRIBUTE.headers | (key === undefined ? 0 : AUTHOR_ATTRIBUTES)
    builder.append(place, attributes, PUBLISHER_NONE, 0, -1, frame.encode(properties), payload, 0, payload.length, 0, key)
    const batch = builder.build()
    const endCopy = quota?.storage.beginCopy(batch.bytes.length)
    const { kind } = await new Promise<AppendOutcome>((resolve) => {
      store.append(store.logOf(storage, this.#topic), batch, resolve)
    })
    endCopy?.()
    return kind === 'appended'
  }
}
