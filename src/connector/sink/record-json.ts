// SPDX-License-Identifier: Apache-2.0
// A record as a JSON object: what targets get that take JSON and were told nothing else.
//
//   {"id", "topic", "time", "qos", "retain", "payload" | "payloadBase64", ["properties"], …fields}
import { formatRfc3339 } from '#base/text/rfc3339'
import { RawJson, stringifyValue, trimJson } from '#base/value/json'
import { payloadOf } from '#contract/record/payload'
import { requireWithinLimits } from './record-error.ts'
import type { SinkRecord } from './sink.ts'

/** The payload stands in it as JSON when it is JSON, as text when it is text, else in base64. */
export function recordJson(record: SinkRecord): Readonly<Record<string, unknown>> {
  requireWithinLimits(record)
  const { id, topic, timeMs, qos, retain, json, properties, fields } = record
  const payload = json === undefined ? payloadOf(record) : json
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
  if (record.json === undefined) return stringifyValue(recordJson(record))
  const payload = new RawJson(trimJson(record.payload.toString()).replaceAll(/[\r\n]+/g, ' '))
  return stringifyValue({ ...recordJson(record), payload, ...record.fields })
}
