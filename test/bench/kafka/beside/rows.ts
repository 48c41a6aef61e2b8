// SPDX-License-Identifier: Apache-2.0
// The workloads. Producers have the Java client's defaults: idempotence, acks=all, batches of 16 KiB and a linger of 5 ms.
import { SimRandom } from '../../../sim/world/random.ts'

export interface Row {
  readonly name: string
  readonly recordBytes: number
  readonly partitions: number
  /** Producer settings. */
  readonly properties?: readonly string[]
  /** Records a second. Without it, the producer sends as fast as it can. */
  readonly rate?: number
  readonly transactionMs?: number
  /** The records are JSON, because the tool's random letters hardly compress. */
  readonly isJson?: boolean
  /** A consumer then reads the topic, as a row of its own. */
  readonly isConsumed?: boolean
}

const LONE = { properties: ['batch.size=0', 'linger.ms=0'], rate: 500 }
const compressed = (codec: string) => ({ recordBytes: 1024, partitions: 1, properties: [`compression.type=${codec}`], isJson: true })

export const ROWS: readonly Row[] = [
  { name: '100 B, 1 partition', recordBytes: 100, partitions: 1, isConsumed: true },
  { name: '100 B, 100 partitions', recordBytes: 100, partitions: 100 },
  { name: '1 KiB, 1 partition', recordBytes: 1024, partitions: 1, isConsumed: true },
  { name: '1 KiB, 100 partitions', recordBytes: 1024, partitions: 100, isConsumed: true },
  { name: '1 KiB, lz4', ...compressed('lz4') },
  { name: '1 KiB, zstd', ...compressed('zstd') },
  { name: '1 KiB, transactions, 1 partition', recordBytes: 1024, partitions: 1, transactionMs: 100 },
  { name: '1 KiB, transactions, 100 partitions', recordBytes: 1024, partitions: 100, transactionMs: 100 },
  { name: '100 B, lone, 1 partition', recordBytes: 100, partitions: 1, ...LONE },
  { name: '1 KiB, lone, 100 partitions', recordBytes: 1024, partitions: 100, ...LONE },
]

const JSON_RECORDS = 2000
const STATES = ['created', 'paid', 'packed', 'shipped', 'delivered', 'returned']

/** Lines of exactly `recordBytes`, for the tool's --payload-file. */
export function jsonRecords(recordBytes: number): string {
  const random = new SimRandom(1)
  const item = (): string =>
    JSON.stringify({
      sku: `sku-${random.range(1, 99_999)}`,
      quantity: random.range(1, 20),
      cents: random.range(100, 50_000),
      state: STATES[random.range(0, STATES.length - 1)],
    })
  const record = (): string => {
    let items = item()
    for (let next = item(); items.length + next.length + ',[]'.length <= recordBytes; next = item()) items += `,${next}`
    return `[${items}]`.padEnd(recordBytes)
  }
  return Array.from({ length: JSON_RECORDS }, record).join('\n')
}
