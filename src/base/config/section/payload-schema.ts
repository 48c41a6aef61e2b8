// SPDX-License-Identifier: Apache-2.0
// What a [[topic]] table says about the payloads of its topics.
import { choice, optional, text } from '../key.ts'

export const SCHEMA_NAME = /^[A-Za-z0-9][\w.-]{0,127}$/

/** What becomes of a message that does not fit. */
export const ON_INVALIDS = ['reject', 'drop', 'disconnect', 'dead-letter', 'count'] as const

export const PAYLOAD_SCHEMA = {
  schema: optional(
    text({
      example: 'reading',
      pattern: SCHEMA_NAME,
      expected: '1 to 128 letters, digits, ".", "_" or "-"',
      text: 'Schema that payloads have to fit: JSON Schema, Avro or Protobuf, created by robustmq ctl schemas.',
    }),
  ),
  onInvalid: optional(
    choice({
      example: 'dead-letter',
      values: ON_INVALIDS,
      text: 'What becomes of a message that does not fit. "reject" (default) tells v5 clients, "drop" nobody; "disconnect" ends the connection, "dead-letter" publishes it to $dlq/schema/NAME, "count" lets it through and counts it.',
    }),
  ),
}
