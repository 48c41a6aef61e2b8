// SPDX-License-Identifier: Apache-2.0
// The default JSON envelope of a record.
//
//   {"id", "topic", "time", "qos", "retain", "payload" | "payloadBase64", ["properties"], …fields}

import type { LoopShare } from '#base/async/loop-share'
import { isValidJson, outlineJson } from '#base/text/json-outline'
import { formatRfc3339 } from '#base/text/rfc3339'
import { RawJson, stringifyValue, trimJson } from '#base/value/json'
import { isUnparsed, payloadOf } from '#contract/record/payload'
import { requireWithinLimits } from './record-error.ts'
import type { SinkRecord } from './sink.ts'

const EMBEDDED_DEPTH_MAX = 10_000

/** Embeds the payload as JSON, as a string, or else in base64. */
export function recordJson(record: SinkRecord): Readonly<Record<string, unknown>> {
  requireWithinLimits(record)
  return envelope(record, record.json === undefined ? payloadOf(record) : record.json)
}

function envelope({ id, topic, timeMs, qos, retain, properties, fields }: SinkRecord, payload: unknown): Readonly<Record<string, unknown>> {
  return {
    id,
    topic,
    time: formatRfc3339(timeMs),
    qos,
    retain,
    ...(Buffer.isBuffer(payload) ? { payloadBase64: payload.toString('base64') } : { payload }),
    ...(properties.userProperties && { properties: properties.userProperties }),
    ...fields,
  }
}

/** `recordJson` in one line. A JSON payload is embedded verbatim but for line breaks, which in valid JSON can only stand between tokens. */
export function recordJsonText(record: SinkRecord): string {
  const payload = payloadOf(record)
  if (isUnparsed(record.payloadType)) return stringifyValue(envelope(record, payload))
  const text = typeof payload === 'string' ? trimJson(payload) : ''
  // Validated but not parsed, so the limits of parsing do not apply.
  const isMisread = record.payloadType === undefined && /^[-\d]/.test(text) && record.json === undefined
  const isJson = !isMisread && (record.isJson ?? isValidJson(bytesOf(text, record), EMBEDDED_DEPTH_MAX))
  return stringifyValue(envelope(record, isJson ? new RawJson(oneLine(text)) : payload))
}

/** Computes `SinkRecord.isJson` in slices, yielding to the event loop in between. */
export async function hasJsonPayload(record: SinkRecord, share: LoopShare): Promise<boolean> {
  const payload = payloadOf(record)
  if (typeof payload !== 'string') return false
  const { kind } = await outlineJson(bytesOf(trimJson(payload), record), { depthMax: EMBEDDED_DEPTH_MAX, membersMax: 0 }, share)
  return kind === 'valid'
}

const bytesOf = (trimmed: string, { payload }: SinkRecord): Buffer =>
  Buffer.byteLength(trimmed) === payload.length ? payload : Buffer.from(trimmed)

const oneLine = (text: string): string => (text.includes('\n') || text.includes('\r') ? text.replaceAll(/[\r\n]+/g, ' ') : text)
