// SPDX-License-Identifier: Apache-2.0
// Records as the runtime would hand them to a sink.
import type { Value } from '#base/value/value'
import type { SinkRecord } from '../../../src/connector/sink/sink.ts'

/** `payload`: text, bytes, or a value that is written as JSON. */
export function recordOf(topic: string, payload: unknown, parts: Partial<SinkRecord> = {}): SinkRecord {
  const bytes = Buffer.isBuffer(payload) ? payload : Buffer.from(typeof payload === 'string' ? payload : JSON.stringify(payload))
  return {
    id: '7a7a7a7a-3-42',
    topic,
    payload: bytes,
    properties: {},
    timeMs: Date.UTC(2026, 0, 31, 9, 30),
    qos: 1,
    retain: false,
    json: typeof payload === 'string' || Buffer.isBuffer(payload) ? undefined : (payload as Value),
    fields: {},
    ...parts,
  }
}
