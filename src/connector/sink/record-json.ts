// SPDX-License-Identifier: Apache-2.0
// A record as a JSON object: what targets get that take JSON and were told nothing else.
//
//   {"id", "topic", "time", "qos", "retain", "payload" | "payloadBase64", ["properties"], …fields}

import { isValidJson } from '#base/text/json-outline'
import { formatRfc3339 } from '#base/text/rfc3339'
import { RawJson, stringifyValue, trimJson } from '#base/value/json'
import { payloadOf } from '#contract/record/payload'
import { requireWithinLimits } from './record-error.ts'
import type { SinkRecord } from './sink.ts'

const EMBEDDED_DEPTH_MAX = 10_000

/** The payload stands in it as JSON when it is JSON, as text when it is text, else in base64. */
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
  const text = typeof payload === 'string' ? trimJson(payload) : ''
  // Validated but not parsed, so the limits of parsing do not apply.
  const isJson = isValidJson(text.length === payload.length ? record.payload : Buffer.from(text), EMBEDDED_DEPTH_MAX)
  return stringifyValue(envelope(record, isJson ? new RawJson(oneLine(text)) : payload))
}

const oneLine = (text: string): string => (text.includes('\n') || text.includes('\r') ? text.replaceAll(/[\r\n]+/g, ' ') : text)
