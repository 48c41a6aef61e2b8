// SPDX-License-Identifier: Apache-2.0
// A record as a JSON object: what targets get that take JSON and were told nothing else.
//
//   {"id", "topic", "time", "qos", "retain", "payload" | "payloadBase64", ["properties"], …fields}
import { formatRfc3339 } from '#base/text/rfc3339'
import { payloadOf } from '#contract/record/payload'
import type { SinkRecord } from './sink.ts'

/** The payload stands in it as JSON when it is JSON, as text when it is text, else in base64. */
export function recordJson(record: SinkRecord): Readonly<Record<string, unknown>> {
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
