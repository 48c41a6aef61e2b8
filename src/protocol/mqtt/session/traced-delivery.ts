// SPDX-License-Identifier: Apache-2.0
// Records the tracing span of a delivery. Called only while tracing is enabled.
import type { MessageSpans } from '#broker'
import type { RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { traceparentIn } from '../codec/index.ts'

export function traceDelivery(spans: MessageSpans, clientId: string, qos: number, batch: RecordBatch, cursor: RecordCursor): void {
  const traceparent = traceparentIn(batch.bytes, cursor.headersStart, cursor.headersEnd)
  if (traceparent === undefined) return
  const payloadBytes = cursor.end - cursor.payloadStart
  spans.deliver({ traceparent, clientId, topic: batch.topics[cursor.topic] as string, qos, payloadBytes, publishedMs: batch.appendTimeMs })
}
