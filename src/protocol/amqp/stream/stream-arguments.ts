// SPDX-License-Identifier: Apache-2.0
// The arguments of streams and of their consumers.
import type { PartitionRetentionPolicy } from '#contract/client/partition-client'
import { AmqpError, describeResource } from '../codec/amqp-error.ts'
import { type FieldTable, integerOf, stringOf } from '../codec/field-table.ts'
import { peekHeader } from '../codec/properties.ts'
import type { Queue } from '../topology/model.ts'

export const OFFSET_FIELD = 'x-stream-offset'

const DAY_MS = 86_400_000
const UNIT_MS: Readonly<Record<string, number>> = { Y: 365 * DAY_MS, M: 30 * DAY_MS, D: DAY_MS, h: 3_600_000, m: 60_000, s: 1_000 }

export type StreamStart =
  | { readonly kind: 'first' | 'last' | 'next' }
  | { readonly kind: 'offset'; readonly offset: number }
  | { readonly kind: 'time'; readonly timeMs: number }

/** Parses an interval such as '7D'. */
function intervalMs(text = ''): number | undefined {
  const [, count, unit = ''] = /^0*([1-9]\d*)([YMDhms])$/.exec(text) ?? []
  const unitMs = UNIT_MS[unit]
  return unitMs && Math.min(Number(count) * unitMs, Number.MAX_SAFE_INTEGER)
}

export function retentionOf(table: FieldTable): PartitionRetentionPolicy {
  const maxBytes = integerOf(table.get('x-max-length-bytes'))
  const maxAgeMs = intervalMs(stringOf(table.get('x-max-age'))) ?? 0
  return { maxAgeMs, maxBytes: maxBytes === undefined ? 0 : Math.max(1, maxBytes), keepsOnLowDisk: true }
}

/** Logs have 1, 3 or 5 replicas. Undefined for the default. */
export function replicasOf(table: FieldTable): number | undefined {
  const wanted = integerOf(table.get('x-initial-cluster-size'))
  return wanted && ([1, 3].find((replicas) => replicas >= wanted) ?? 5)
}

/** Throws PRECONDITION_FAILED. */
export function startOf({ vhost, name }: Pick<Queue, 'vhost' | 'name'>, table: FieldTable, nowMs: number): StreamStart {
  const field = table.get(OFFSET_FIELD)
  const text = field === undefined ? 'next' : stringOf(field)
  if (text === 'first' || text === 'last' || text === 'next') return { kind: text }
  if (field?.type === 'timestamp') return { kind: 'time', timeMs: Math.min(Number(field.value) * 1000, Number.MAX_SAFE_INTEGER) }
  const offset = integerOf(field)
  if (offset !== undefined) return { kind: 'offset', offset }
  const ageMs = intervalMs(text)
  if (ageMs !== undefined) return { kind: 'time', timeMs: Math.max(0, Math.floor(nowMs - ageMs)) }
  const expected = "'first', 'last', 'next', an integer, a timestamp or an interval such as '7D'"
  throw new AmqpError(
    'PRECONDITION_FAILED',
    `invalid arg '${OFFSET_FIELD}' for ${describeResource('queue', vhost, name)}: expected ${expected}`,
  )
}

/** Tests the properties of a message against x-stream-filter. Unlike RabbitMQ's Bloom filter, it has no false positives. */
export function filterOf(table: FieldTable): (properties: Buffer) => boolean {
  const field = table.get('x-stream-filter')
  if (field?.type !== 'array' && field?.type !== 'string') return () => true
  const values = new Set((field.type === 'array' ? field.value : [field]).map(stringOf))
  const matchesUnfiltered = table.get('x-stream-match-unfiltered')?.value === true
  return (properties) => {
    const value = stringOf(peekHeader(properties, 'x-stream-filter-value'))
    return value === undefined ? matchesUnfiltered : values.has(value)
  }
}
