// SPDX-License-Identifier: Apache-2.0
// The messages of google.protobuf that stand for a plain JSON value, as in Protobuf's JSON mapping.
import type { Value, ValueObject } from '#base/value/value'
import { decimalText, timeText } from '../scalars.ts'
import type { MessageShape } from './message-shape.ts'

const PACKAGE = '.google.protobuf.'
const NANOS = 1_000_000_000n

/** The members themselves for any other message, and for a time that RFC 3339 cannot express. */
export function wellKnownValue({ fullName, name }: MessageShape, members: ValueObject): Value {
  if (fullName !== PACKAGE + name) return members
  if (name === 'Timestamp' || name === 'Duration') return timeValue(name, members) ?? members
  if (name === 'Value') return 'null_value' in members ? null : (Object.values(members)[0] ?? null)
  const only = name === 'Struct' ? 'fields' : name === 'ListValue' ? 'values' : name.endsWith('Value') ? 'value' : ''
  return members[only] ?? members
}

/** With 0, 3, 6 or 9 decimals. */
function timeValue(name: string, { seconds, nanos }: ValueObject): string | undefined {
  if (!Number.isInteger(seconds) || !Number.isInteger(nanos)) return undefined
  const scale = [0, 3, 6].find((digits) => (nanos as number) % 10 ** (9 - digits) === 0) ?? 9
  const units = (BigInt(seconds as number) * NANOS + BigInt(nanos as number)) / 10n ** BigInt(9 - scale)
  return name === 'Duration' ? `${decimalText(units, scale)}s` : timeText(units, scale)
}
