// SPDX-License-Identifier: Apache-2.0
// Kafka batches as the messages that MQTT subscribers and connectors get: the value is the payload, at QoS 1 and never retained.

import { must } from '#base/assert'
import type { Sliced } from '#base/async/slicer'
import { isPlatformError, messageOf } from '#base/error'
import type { Counter } from '#base/port/metrics'
import type { Ports } from '#base/port/ports'
import { isUtf8 } from '#base/text/utf8'
import type { EngineClient, LogId, Position } from '#contract/client/engine-client'
import type { KeepsMessage, PackedFormat, Remainder, TransactionMarker, Unpacked } from '#contract/client/partition-client'
import { RecordBatchBuilder } from '#contract/record/batch-builder'
import { encodeMessageProperties } from '#contract/record/message-properties'
import { ATTRIBUTE, PUBLISHER_NONE, type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { isSharedRecord, sharedFieldsOf } from '#contract/record/shared-record'
import { compactBatch } from './compact-batch.ts'
import { encodeControlBatch } from './control-batch.ts'
import { openRecords } from './kafka-record-cursor.ts'
import { propertiesOf } from './property-mapping.ts'

export type FormatPorts = Pick<Ports, 'clock' | 'compression' | 'logger' | 'metrics'>

const QOS_1_WITH_HEADERS = 1 | ATTRIBUTE.headers
/** Rate-limits warnings, since every reader hits the same corrupt batch. */
const WARNING_INTERVAL_MS = 60_000
/** One call unpacks about this much. A larger batch is decompressed again for each range, which trades CPU time for bounded memory. */
const RANGE_BYTES = 4 * 1024 * 1024
/** Size of each batch of messages, and so of the work between two pauses. */
const PART_BYTES = 32 * 1024
/** What unpacking adds to a record, roughly. */
const MESSAGE_OVERHEAD_BYTES = 64

export class KafkaFormat implements PackedFormat {
  readonly #ports: FormatPorts
  readonly #logs: Pick<EngineClient, 'describe'>
  readonly #unreadable: Counter
  #warnAgainMs = Number.NEGATIVE_INFINITY

  constructor(ports: FormatPorts, logs: Pick<EngineClient, 'describe'>) {
    this.#ports = ports
    this.#logs = logs
    this.#unreadable = ports.metrics.counter(
      'robustmq_kafka_unreadable_batches_total',
      'Times that messages of a Kafka batch were left out for MQTT subscribers or connectors, because it could not be decoded.',
    )
  }

  *unpack(log: LogId, batch: RecordBatch, position: Position): Sliced<Unpacked> {
    const packed = new RecordCursor()
    packed.reset(batch)
    packed.next()
    const topic = must(batch.topics[packed.topic], 'a record has a topic of its batch')
    const shared = isSharedRecord(packed.attributes) ? sharedFieldsOf(batch, packed) : undefined
    const partition = String(shared?.index ?? this.#logs.describe(log)?.partition?.index ?? 0)
    const basePosition = packed.position - (shared?.trimmed ?? 0)
    const baseOffset = shared?.offset ?? basePosition
    const range = { from: packed.position, to: packed.position + packed.count, batches: [] as RecordBatch[] }
    const builder = new RecordBatchBuilder(256)
    const flush = (): void => {
      const part = builder.build()
      part.stamp(batch.basePosition, batch.appendTimeMs, batch.term)
      range.batches.push(part)
    }
    try {
      const records = yield* openRecords(this.#ports.compression, batch.bytes.subarray(packed.payloadStart, packed.end))
      const { bytes, value } = records
      if (bytes.length + packed.count * MESSAGE_OVERHEAD_BYTES > RANGE_BYTES) range.from = position
      for (let rangeBytes = 0; records.next(); ) {
        if (records.endsSlice(PART_BYTES)) yield
        const at = basePosition + records.offsetDelta
        if (at < range.from) continue
        if (rangeBytes >= RANGE_BYTES && at > position) {
          range.to = at
          break
        }
        const properties = propertiesOf(records, { partition, offset: baseOffset + records.offsetDelta })
        const headers = encodeMessageProperties(
          properties.isText ? { ...properties, isText: isUtf8(bytes.subarray(value.start, value.end)) } : properties,
        )
        const delta = at - batch.basePosition
        builder.append(builder.topic(topic), QOS_1_WITH_HEADERS, PUBLISHER_NONE, 0, -1, headers, bytes, value.start, value.end, delta)
        if (builder.size < PART_BYTES) continue
        rangeBytes += builder.size
        yield
        flush()
      }
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.#unreadable.add(1)
      this.#warn(messageOf(error), { topic, partition, offset: baseOffset })
    }
    if (builder.recordCount > 0) flush()
    return range
  }

  compact(payload: Buffer, keeps: KeepsMessage): Sliced<Remainder> {
    return compactBatch(this.#ports.compression, payload, keeps)
  }

  encodeMarker(marker: TransactionMarker, timeMs: number): Buffer {
    return encodeControlBatch(marker, timeMs)
  }

  #warn(why: string, place: Readonly<Record<string, string | number>>): void {
    const nowMs = this.#ports.clock.monotonic()
    if (nowMs < this.#warnAgainMs) return
    this.#warnAgainMs = nowMs + WARNING_INTERVAL_MS
    this.#ports.logger.log('warn', `messages of a Kafka producer are left out for MQTT subscribers and connectors: ${why}`, place)
  }
}
