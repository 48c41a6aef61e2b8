// SPDX-License-Identifier: Apache-2.0
// Reads and appends the W3C `traceparent` user property of a message.

/** Stored headers are MQTT 5 properties, in every protocol. */
const USER_PROPERTY = 0x26
const NAME = 'traceparent'
/** The length of a version 00 value. */
const VALUE_BYTES = 55
const HEAD = Buffer.concat([Buffer.of(USER_PROPERTY, 0, NAME.length), Buffer.from(NAME), Buffer.of(0, VALUE_BYTES)])

/** The value within the properties `bytes[start, end)`. Undefined unless one of the expected length is present. */
export function traceparentIn(bytes: Buffer, start: number, end: number): string | undefined {
  if (end - start < HEAD.length + VALUE_BYTES) return undefined
  const at = bytes.subarray(start, end).indexOf(HEAD)
  const valueAt = start + at + HEAD.length
  return at < 0 || valueAt + VALUE_BYTES > end ? undefined : bytes.toString('latin1', valueAt, valueAt + VALUE_BYTES)
}

/** `value` must be a version 00 traceparent. */
export const withTraceparent = (properties: Buffer, value: string): Buffer =>
  Buffer.concat([properties, HEAD, Buffer.from(value, 'latin1')])
