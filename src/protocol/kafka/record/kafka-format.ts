// SPDX-License-Identifier: Apache-2.0
// Kafka batches as the messages that MQTT subscribers and connectors get: the value is the payload, at QoS 1 and never retained.
import { must } from '#base/assert'
import { isPlatformError, messageOf } from '#base/error'
import type { Counter } from '#base/port/metrics'
import type { Ports } from '#base/port/ports'
import type { EngineClient, LogId } from '#contract/client/engine-client'
import type { KeepsMessage, PackedFormat, Remainder } from '#contract/client/partition-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { ATTRIBUTE, PUBLISHER_NONE, type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { KafkaRecordCursor } from './kafka-record-cursor.ts'
import { type PropertyCodec, propertiesOf } from './property-mapping.ts'
import { thinBatch } from './thin-batch.ts'

export type FormatPorts = Pick<Ports, 'clock' | 'compression' | 'logger' | 'metrics'>

const QOS_1_WITH_HEADERS = 1 | ATTRIBUTE.headers
/** Every reader meets a batch that can't be read, and a producer that has sent one will send more. */
const WARNING_INTERVAL_MS = 60_000

export class KafkaFormat implements PackedFormat {
  readonly #ports: FormatPorts
  readonly #logs: Pick<EngineClient, 'describe'>
  readonly #properties: PropertyCodec
  readonly #builder = new RecordBatchBuilder()
  readonly #cursor = new RecordCursor()
  readonly #unreadable: Counter
  #warnAgainMs = Number.NEGATIVE_INFINITY

  constructor(ports: FormatPorts, logs: Pick<EngineClient, 'describe'>, properties: PropertyCodec) {
    this.#ports = ports
    this.#logs = logs
    this.#properties = properties
    this.#unreadable = ports.metrics.counter(
      'robustmq_kafka_unreadable_batches_total',
      'Times that messages of a Kafka batch were left out for MQTT subscribers or connectors, because it could not be decoded.',
    )
  }

  unpack(log: LogId, batch: RecordBatch): RecordBatch | undefined {
    const builder = this.#builder
    const cursor = this.#cursor
    const partition = String(this.#logs.describe(log)?.partition?.index ?? 0)
    cursor.reset(batch)
    while (cursor.next()) this.#unpackRecord(batch, must(batch.topics[cursor.topic], 'a record has a topic of its batch'), partition)
    if (builder.recordCount === 0) return undefined
    const plain = builder.build()
    plain.stamp(batch.basePosition, batch.appendTimeMs, batch.term)
    return plain
  }

  thin(payload: Buffer, keeps: KeepsMessage): Remainder {
    return thinBatch(this.#ports.compression, payload, keeps)
  }

  /** Adds the messages of the current record to the builder, up to the first one that is malformed. */
  #unpackRecord(batch: RecordBatch, topic: string, partition: string): void {
    const builder = this.#builder
    const { position, payloadStart, end } = this.#cursor
    const { basePosition } = batch
    try {
      const records = new KafkaRecordCursor(this.#ports.compression, batch.bytes.subarray(payloadStart, end))
      const { bytes, value } = records
      while (records.next()) {
        const offset = position + records.offsetDelta
        const headers = this.#properties.encode(propertiesOf(records, { partition, offset }))
        const delta = offset - basePosition
        builder.append(builder.topic(topic), QOS_1_WITH_HEADERS, PUBLISHER_NONE, 0, -1, headers, bytes, value.start, value.end, delta)
      }
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.#unreadable.add(1)
      this.#warn(messageOf(error), { topic, partition, offset: position })
    }
  }

  #warn(why: string, place: Readonly<Record<string, string | number>>): void {
    const nowMs = this.#ports.clock.monotonic()
    if (nowMs < this.#warnAgainMs) return
    this.#warnAgainMs = nowMs + WARNING_INTERVAL_MS
    this.#ports.logger.log('warn', `messages of a Kafka producer are left out for MQTT subscribers and connectors: ${why}`, place)
  }
}
