// SPDX-License-Identifier: Apache-2.0
// The AMQP 0-9-1 properties of a record. Limits are checked here because the server answers a malformed frame by closing the connection.
import { propertyText } from '#contract/record/property-headers'
import { RecordError } from '../record-error.ts'
import type { SinkRecord } from '../sink.ts'

const SHORT_STRING_BYTES_MAX = 255
/** The size of amqplib's buffer for a field table. */
const TABLE_BYTES_MAX = 65_536
/** The most that an entry needs for lengths and type tags. */
const ENTRY_OVERHEAD_BYTES = 11
/** RabbitMQ reads these headers as additional routing keys. */
const ROUTING_HEADERS: readonly string[] = ['CC', 'BCC']

/** RabbitMQ closes the channel over a longer time to live. */
const TTL_MS_MAX = 10 * 365 * 86_400_000

type HeaderValue = string | Buffer

export const routingKeyOf = (topic: string): string => topic.replaceAll(/[/.]/g, (sign) => (sign === '/' ? '.' : '/'))

export function shortString(what: string, text: string): string {
  if (Buffer.byteLength(text) > SHORT_STRING_BYTES_MAX) throw new RecordError(`${what} has at most ${SHORT_STRING_BYTES_MAX} bytes in AMQP`)
  return text
}

/** A repeated user property becomes an array. Throws a RecordError for what AMQP cannot represent. */
export function propertiesOf({ id, topic, timeMs, properties }: SinkRecord, lifetimeMs?: number): Readonly<Record<string, unknown>> {
  const { responseTopic, correlationData, userProperties = [] } = properties
  const correlationId = correlationData && correlationData.length <= SHORT_STRING_BYTES_MAX ? propertyText(correlationData) : undefined
  // The names are those of RabbitMQ's MQTT plugin.
  const own = new Map<string, HeaderValue>([['topic', topic]])
  if (responseTopic !== undefined) own.set('x-reply-to-topic', routingKeyOf(responseTopic))
  if (correlationData !== undefined && correlationId === undefined) own.set('x-correlation-id', correlationData)
  const entries = [...userProperties.filter(([name]) => !own.has(name)), ...own]
  const headers = new Map<string, HeaderValue | HeaderValue[]>()
  let bytes = 0
  for (const [name, value] of entries) {
    if (ROUTING_HEADERS.includes(name)) throw new RecordError(`RabbitMQ reserves the header ${name} for routing`)
    bytes += ENTRY_OVERHEAD_BYTES + Buffer.byteLength(shortString('a header name', name)) + Buffer.byteLength(value)
    if (bytes > TABLE_BYTES_MAX) throw new RecordError(`the headers exceed the limit of ${TABLE_BYTES_MAX} bytes`)
    const earlier = headers.get(name)
    if (Array.isArray(earlier)) earlier.push(value)
    else headers.set(name, earlier === undefined ? value : [earlier, value])
  }
  return {
    messageId: id,
    persistent: true,
    mandatory: true,
    timestamp: Math.floor(timeMs / 1000),
    headers: Object.fromEntries(headers),
    ...(correlationId !== undefined && { correlationId }),
    ...(lifetimeMs !== undefined && { expiration: String(Math.min(Math.ceil(lifetimeMs), TTL_MS_MAX)) }),
    ...(properties.contentType !== undefined && { contentType: shortString('a content type', properties.contentType) }),
  }
}
