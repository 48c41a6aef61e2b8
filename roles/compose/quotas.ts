// SPDX-License-Identifier: Apache-2.0
// Connects the tenants' quotas to this node's engine, disk and peers.

import type { Config } from '#base/config/schema'
import type { Ports } from '#base/port/ports'
import { type ClusterDeps, type LogSize, QuotaExchange, QuotaMonitor } from '#broker'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import type { LogId } from '#contract/client/engine-client'
import type { TenantDirectory } from '#contract/client/tenant-directory'
import type { TenantId } from '#contract/record/tenant'
import type { EngineService } from '#engine'

interface QuotasDeps {
  readonly ports: Ports
  readonly engine: EngineService
  readonly tenants: TenantDirectory
  readonly nodes: ClusterQueries
  readonly cluster: ClusterDeps | undefined
}

export function composeQuotas(config: Config, { ports, engine, tenants, nodes, cluster }: QuotasDeps) {
  const sizeOf = (log: LogId, bytes: number): LogSize => {
    const use = engine.archiveUseOf(log)
    const holdsQueues = engine.holdsQueues(log)
    return use === undefined ? [log, bytes, holdsQueues] : [log, bytes, holdsQueues, use.archivedBytes, use.heldBytes]
  }
  const logSizes = (): ReadonlyMap<TenantId, readonly LogSize[]> =>
    new Map(Array.from(engine.tenantBytes(), ([tenant, logs]) => [tenant, Array.from(logs, ([log, bytes]) => sizeOf(log, bytes))]))
  const peers = (): readonly number[] =>
    [...(cluster?.roster.serving('broker') ?? []), ...(cluster?.roster.serving('engine') ?? [])].filter((node) => node !== nodes.self)
  const exchange = new QuotaExchange(ports, {
    tenants,
    nodes,
    peers,
    logSizes,
    setStorage: (use) => engine.setTenantStorage(use),
    setArchiveAllowance: (tenant, allowance) => engine.setArchiveAllowance(tenant, allowance),
  })
  const isEngine = config.roles.includes('engine')
  const disks = nodes.share('tenantCapacity', { sizeBytes: async () => (isEngine ? (await ports.disk.space()).sizeBytes : 0) })
  const capacityBytes = async (): Promise<number | undefined> => {
    if (!isEngine) return undefined
    const { answers, missing } = await disks.all('sizeBytes', [])
    const sizes = answers.map(({ value }) => value).filter((bytes) => bytes > 0)
    return missing.length > 0
      ? undefined
      : sizes.reduce((sum, bytes) => sum + bytes, 0) / Math.min(config.engine.defaultReplicas, sizes.length)
  }
  const needsExactSizes = (tenant: TenantId): boolean => engine.needsExactSizes(tenant)
  return { exchange, logSizes, monitor: new QuotaMonitor(ports, { tenants, exchange, capacityBytes, needsExactSizes }) }
}
