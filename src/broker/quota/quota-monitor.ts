// SPDX-License-Identifier: Apache-2.0
// Reports on the tenants' quotas: Prometheus series, the node's alarm, and warnings of storage quotas that cannot be used. Alarms
// and warnings reach /health/ready, which needs no login, so they name no tenant.

import type { Alarms } from '#base/alarms'
import type { Component } from '#base/component'
import { snakeCase } from '#base/config/schema'
import { formatSize } from '#base/config/text/size'
import { ignoreFailure } from '#base/error'
import type { LabelledValue } from '#base/port/metrics'
import type { Ports } from '#base/port/ports'
import type { TenantDirectory } from '#contract/client/tenant-directory'
import type { TenantId } from '#contract/record/tenant'
import type { QuotaExchange } from './quota-exchange.ts'
import { storedBytesOf } from './quota-keys.ts'
import type { TenantQuota } from './tenant-quota.ts'

const LABELLED_TENANTS_MAX = 100
/** All series of one scrape use one ranking. */
const RANKING_MS = 500
const CAPACITY_CHECK_MS = 60_000
const MIB = 1024 * 1024

export interface MonitorDeps {
  readonly tenants: TenantDirectory
  readonly exchange: Pick<QuotaExchange, 'quotas' | 'logs'>
  /** Whether `exact_max_bytes` would free space in a tenant that is nearly full. */
  readonly needsExactSizes: (tenant: TenantId) => boolean
  /** What the cluster can store with the default number of replicas. Undefined on a node that does not know. */
  readonly capacityBytes: () => Promise<number | undefined>
}

interface Row {
  readonly tenant: string
  /** Undefined while the tenant is suspended. */
  readonly quota: TenantQuota | undefined
  readonly connections: number
  readonly storedBytes: number
  readonly archivedBytes: number
  readonly trafficBytes: number
}

const SERIES: readonly (readonly [name: string, help: string, read: (row: Row) => number | undefined])[] = [
  ['connections', 'Connected clients', ({ connections }) => connections],
  ['messages_received_total', 'Messages received', ({ quota }) => quota?.rates.messageRate.taken],
  ['bytes_received_total', 'Bytes of the messages received', ({ quota }) => quota?.rates.byteRate.taken],
  ['messages_sent_total', 'Messages sent', ({ quota }) => quota?.messagesOut],
  ['bytes_sent_total', 'Bytes sent to consumers', ({ quota }) => quota?.rates.deliveryByteRate.taken],
  ['stored_bytes', 'Size of the replicas', ({ storedBytes }) => storedBytes],
  ['archived_bytes', 'Size in archives of the logs with a replica', ({ archivedBytes }) => archivedBytes],
]

/** For the tenant's own alarms. */
export function quotaProblem(quota: TenantQuota): string | undefined {
  const keys = quota.nearlyReached()
  return keys.length === 0 ? undefined : `the tenant uses 90 % or more of its quota ${keys.map(snakeCase).join(', ')}`
}

export class QuotaMonitor implements Component {
  readonly name = 'tenant quotas'
  readonly #ports: Pick<Ports, 'clock' | 'crash'>
  readonly #deps: MonitorDeps
  #ranking = { atMs: Number.NEGATIVE_INFINITY, rows: [] as readonly Row[] }
  #checkCapacityAtMs = 0
  #warnings: readonly string[] = []

  constructor(ports: Pick<Ports, 'clock' | 'crash' | 'metrics'>, deps: MonitorDeps) {
    this.#ports = ports
    this.#deps = deps
    const declare = (name: string, help: string, labels: readonly string[], read: (row: Row) => readonly LabelledValue[]): void =>
      ports.metrics.gauges?.(`robustmq_tenant_${name}`, `${help}, for the ${LABELLED_TENANTS_MAX} largest tenants.`, labels, () =>
        this.#largest().flatMap(read),
      )
    for (const [name, help, read] of SERIES)
      declare(name, `${help} on this node`, ['tenant'], (row) => [{ labels: { tenant: row.tenant }, value: read(row) ?? 0 }])
    const byQuota = (name: string, help: string, read: (quota: TenantQuota) => readonly (readonly [string, number])[]): void =>
      declare(name, help, ['tenant', 'quota'], ({ tenant, quota }) =>
        (quota === undefined ? [] : read(quota)).map(([key, value]) => ({ labels: { tenant, quota: snakeCase(key) }, value })),
      )
    byQuota('quota_ratio', 'Cluster-wide use of a quota, where 1 is all of it', (quota) => quota.ratios())
    byQuota('quota_refusals_total', 'Refusals and pauses by a quota on this node', (quota) => Object.entries(quota.refusals))
    deps.tenants.watch(() => {
      this.#checkCapacityAtMs = 0
    })
  }

  async start(): Promise<void> {}

  async stop(): Promise<void> {}

  warnings(): readonly string[] {
    const { tenants, needsExactSizes } = this.#deps
    const count = [...tenants.all()].filter(({ id, settings }) => settings.exactMaxBytes === false && needsExactSizes(id)).length
    if (count === 0) return this.#warnings
    const problem = `${count === 1 ? 'a tenant' : `${count} tenants`} can stay full, because an independent topic's max_bytes deletes only whole files`
    return [...this.#warnings, `${problem}; run robustmq ctl tenants update NAME exact_max_bytes=true`]
  }

  reportAlarms(alarms: Alarms): void {
    const count = [...this.#deps.exchange.quotas.values()].filter((quota) => quota.nearlyReached().length > 0).length
    const who = count === 1 ? 'a tenant uses' : `${count} tenants use`
    alarms.report('tenant_quota', count === 0 ? undefined : `${who} 90 % or more of a quota; see the log, or robustmq ctl tenants usage`)
    const nowMs = this.#ports.clock.monotonic()
    if (nowMs < this.#checkCapacityAtMs) return
    this.#checkCapacityAtMs = nowMs + CAPACITY_CHECK_MS
    this.#checkCapacity().catch(this.#ports.crash)
  }

  async #checkCapacity(): Promise<void> {
    let promised = 0
    for (const { state, settings } of this.#deps.tenants.all()) if (state !== 'deleting') promised += settings.storedBytes ?? 0
    const capacity = promised === 0 ? undefined : await this.#deps.capacityBytes().catch(ignoreFailure)
    const size = (bytes: number): string => formatSize(Math.floor(bytes / MIB) * MIB)
    this.#warnings =
      capacity === undefined || promised <= capacity
        ? []
        : [`the stored_bytes quotas add up to ${size(promised)}, but the disks hold about ${size(capacity)}; lower them, or add disk space`]
  }

  /** A tenant's size is its largest part of the node's connections, storage or traffic. */
  #largest(): readonly Row[] {
    const atMs = this.#ports.clock.monotonic()
    if (atMs - this.#ranking.atMs < RANKING_MS) return this.#ranking.rows
    const rows = this.#rows()
    const measures = (['connections', 'storedBytes', 'trafficBytes'] as const).map(
      (key) => [key, rows.reduce((sum, row) => sum + row[key], 1)] as const,
    )
    const sized = rows.map((row) => ({ row, size: Math.max(...measures.map(([key, total]) => row[key] / total)) }))
    const largest = sized.sort((a, b) => b.size - a.size).slice(0, LABELLED_TENANTS_MAX)
    this.#ranking = { atMs, rows: largest.map(({ row }) => row) }
    return this.#ranking.rows
  }

  #rows(): readonly Row[] {
    const { quotas, logs } = this.#deps.exchange
    return [...new Set([...quotas.keys(), ...logs.keys()])].flatMap((id) => {
      const tenant = this.#deps.tenants.numbered(id)
      if (tenant === undefined || tenant.state === 'deleting') return []
      const quota = quotas.get(id)
      const trafficBytes = (quota?.rates.byteRate.taken ?? 0) + (quota?.rates.deliveryByteRate.taken ?? 0)
      const { all: storedBytes, archived: archivedBytes } = storedBytesOf([{ logs: logs.get(id) ?? [] }])
      return { tenant: tenant.name, quota, connections: quota?.localUse().connections ?? 0, storedBytes, archivedBytes, trafficBytes }
    })
  }
}
