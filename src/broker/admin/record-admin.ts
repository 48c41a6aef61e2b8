// SPDX-License-Identifier: Apache-2.0
// Renders the key, headers and timestamp of a Kafka record in admin API responses.
import * as z from 'zod'
import type { KafkaRecord } from '#contract/client/message-client'
import { utf8Text } from '#contract/record/property-headers'

const ENCODING = z.enum(['text', 'base64']).optional()

export const KAFKA_RECORD = z
  .object({
    partition: z.number().int(),
    offset: z.number().int().describe('As Kafka consumers see it.'),
    timestamp: z.number().optional().describe("The record's own, in milliseconds since 1970."),
    key: z.string().optional().describe('Absent if it is null.'),
    keyEncoding: ENCODING,
    headers: z.array(z.object({ name: z.string(), value: z.string().optional().describe('Absent if it is null.'), encoding: ENCODING })),
    tombstone: z.boolean().optional().describe('The value is null.'),
    truncated: z.boolean().optional().describe('Only 100 headers, and 8 KiB of the key and headers, are shown.'),
  })
  .meta({ id: 'KafkaRecord' })

export function shownRecord({
  partition,
  offset,
  timeMs,
  key,
  headers,
  isTombstone,
  isTruncated,
}: KafkaRecord): z.input<typeof KAFKA_RECORD> {
  const shownKey = key && encoded(key)
  return {
    partition,
    offset,
    ...(timeMs >= 0 && { timestamp: timeMs }),
    ...(shownKey && { key: shownKey.value, keyEncoding: shownKey.encoding }),
    headers: headers.map(([name, value]) => ({ name, ...(value && encoded(value)) })),
    ...(isTombstone && { tombstone: true }),
    ...(isTruncated && { truncated: true }),
  }
}

function encoded(bytes: Buffer): { readonly value: string; readonly encoding: 'text' | 'base64' } {
  const text = bytes.includes(0) ? undefined : utf8Text(bytes)
  return text === undefined ? { value: bytes.toString('base64'), encoding: 'base64' } : { value: text, encoding: 'text' }
}
