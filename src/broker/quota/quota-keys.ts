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
export const QUOTA_KEYS: readonly QuotaKey[] = [...COUNT_KEYS, ...RATE_KEYS, 'storedBytes']
/** The quotas that no process can check alone. */
export const EXCHANGED_KEYS: readonly QuotaKey[] = [...LOCAL_KEYS, ...RATE_KEYS, 'storedBytes']

export const QUOTA_REASONS = Object.freeze(
  Object.fromEntries(QUOTA_KEYS.map((key) => [key, `the tenant's quota ${snakeCase(key)} is reached`])) as Record<QuotaKey, string>,
)

/** An absent figure is 0. */
export type Figures = Readonly<Partial<Record<QuotaKey, number>>>

export type LogSize = readonly [log: LogId, bytes: number, holdsQueues: boolean]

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
export function storedBytesOf(reports: readonly Pick<QuotaReport, 'logs'>[]): { readonly all: number; readonly queues: number } {
  const largest = new Map<LogId, number>()
  let [all, queues] = [0, 0]
  for (const { logs } of reports)
    for (const [log, bytes, holdsQueues] of logs) {
      const more = bytes - (largest.get(log) ?? 0)
      if (more <= 0) continue
      largest.set(log, bytes)
      all += more
      if (holdsQueues) queues += more
    }
  return { all, queues }
}
