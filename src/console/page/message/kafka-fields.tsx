// SPDX-License-Identifier: Apache-2.0
// The key, timestamp and headers of a Kafka record.
import type { KafkaRecord } from '../../api/types.ts'
import { PropertyList } from '../../component/property-list.tsx'

const bytesText = (value: string | undefined, encoding: string | undefined) => (
  <>
    <code>{value}</code> {encoding !== 'text' && <span class="muted">{encoding ?? 'null'}</span>}
  </>
)

/** A producer may send any number, such as nanoseconds. */
const timeText = (timestamp: number): string => new Date(timestamp).toJSON() ?? String(timestamp)

export function KafkaFields({
  of: { partition, offset, timestamp, key, keyEncoding, headers, tombstone, truncated },
}: {
  readonly of: KafkaRecord
}) {
  const lines = headers.map(({ name, value, encoding }, at) => (
    <p key={at}>
      <code>{name}:</code> {bytesText(value, encoding)}
    </p>
  ))
  return (
    <>
      <PropertyList
        rows={[
          ['Key', bytesText(key, keyEncoding), tombstone ? 'tombstone' : ''],
          ['Kafka offset', String(offset), `in partition ${partition}`],
          ['Timestamp', timestamp === undefined ? 'none' : timeText(timestamp)],
          ['Headers', lines.length === 0 ? 'none' : lines],
        ]}
      />
      {truncated && <p class="muted small">The key and headers are too long to show whole.</p>}
    </>
  )
}
