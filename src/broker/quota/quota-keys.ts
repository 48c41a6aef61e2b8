// SPDX-License-Identifier: Apache-2.0
// The quotas by kind, and what one process tells the others about a tenant.
import { snakeCase } from '#base/config/schema'
import type { LogId } from '#contract/client/engine-client'
import type { CountKey, LocalKey, QuotaKey, RateKey } from '#contract/client/quota-guard'

export const RATE_KEYS: readonly RateKey[] = ['connectRate', 'messageRate', 'byteRate', 'deliveryByteRate']
export const LOCAL_KEYS: readonly LocalKey[] = ['connections', 'subscriptions', 'searches']
export const COUNT_KEYS: readonly CountKey[] = [
  'connections',
  'sessions',
  'subscriptions',
  'retained',
  'delayed',
  'partitions',
  'queues',
  'schemas',
  'connectors',
  'searches',
]
export const QUOTA_KEYS: readonly QuotaKey[] = [...COUNT_KEYS, ...RATE_KEYS, 'storedBytes', 'archivedBytes']
/** The quotas that no process can check alone. */
export const EXCHANGED_KEYS: readonly QuotaKey[] = [...LOCAL_KEYS, ...RATE_KEYS, 'storedBytes', 'archivedBytes']

export const QUOTA_REASONS = Object.freeze(
  Object.fromEntries(QUOTA_KEYS.map((key) => [key, `the tenant's quota ${snakeCase(key)} is reached`])) as Record<QuotaKey, string>,
)

/** An absent figure is 0. */
export type Figures = Readonly<Partial<Record<QuotaKey, number>>>

/** Only a log with an archive has the last two. `heldBytes` is the part of `bytes` that waits for the archive. */
export type LogSize = readonly [log: LogId, bytes: number, holdsQueues: boolean, archivedBytes?: number, heldBytes?: number]

/** The sizes of a tenant's logs. `queues` and `held` are parts of `all`, which is on disk. */
export type StoredBytes = Readonly<Record<'all' | 'queues' | 'held' | 'archived', number>>

/** One process's use of a tenant's quotas. */
export interface QuotaReport {
  /** Local counts, and rates per second. */
  readonly used: Figures
  /** The rates that the process asks for. */
  readonly demand: Figures
  /** Its full replicas. */
  readonly logs: readonly LogSize[]
}

export const EMPTY_REPORT: QuotaReport = Object.freeze({ used: {}, demand: {}, logs: [] })

export const sumOf = (figures: readonly Figures[], key: QuotaKey): number => figures.reduce((sum, one) => sum + (one[key] ?? 0), 0)

/** Counts each log once, by its largest replica. */
export function storedBytesOf(reports: readonly Pick<QuotaReport, 'logs'>[]): StoredBytes {
  const replicas = reports.flatMap(({ logs }) => logs)
  const total = (sizeOf: (replica: LogSize) => number | undefined): number => {
    const largest = new Map<LogId, number>()
    for (const replica of replicas) largest.set(replica[0], Math.max(sizeOf(replica) ?? 0, largest.get(replica[0]) ?? 0))
    return [...largest.values()].reduce((sum, bytes) => sum + bytes, 0)
  }
  return {
    all: total(([, bytes]) => bytes),
    queues: total(([, bytes, holdsQueues]) => (holdsQueues ? bytes : 0)),
    held: total(([, , holdsQueues, , heldBytes]) => (holdsQueues ? 0 : heldBytes)),
    archived: total(([, , , archivedBytes]) => archivedBytes),
  }
}
