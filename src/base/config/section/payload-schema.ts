// SPDX-License-Identifier: Apache-2.0
// The [[topic]] keys for payload validation.
import { choice, optional, text } from '../key.ts'

export const SCHEMA_NAME = /^[A-Za-z0-9][\w.-]{0,127}$/

export const SCHEMA_TYPES = ['json', 'avro', 'protobuf'] as const

/** Actions on a payload that fails validation. */
export const ON_INVALIDS = ['reject', 'drop', 'disconnect', 'dead-letter', 'count'] as const

export const PAYLOAD_SCHEMA = {
  schema: optional(
    text({
      example: 'reading',
      pattern: SCHEMA_NAME,
      expected: '1 to 128 letters, digits, ".", "_" or "-"',
      text: 'Schema that payloads must match: JSON Schema, Avro or Protobuf, created with robustmq ctl schemas.',
    }),
  ),
  onInvalid: optional(
    choice({
      example: 'dead-letter',
      values: ON_INVALIDS,
      text: 'Action on an invalid payload. "reject" (default) returns an error, or disconnects an MQTT 3 client, "drop" discards silently, "disconnect" closes the connection, "dead-letter" publishes to $dlq/schema/NAME, and "count" delivers and counts it.',
    }),
  ),
}
