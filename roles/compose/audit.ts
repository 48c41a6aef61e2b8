// SPDX-License-Identifier: Apache-2.0
// Composes a node's audit log.
import type { Config } from '#base/config/schema'
import type { Ports } from '#base/port/ports'
import type { TenantDirectory } from '#contract/client/tenant-directory'
import type { MetaService } from '#meta'
import { AuditLog } from '#server'
import type { NodeView } from '../wiring/admin.ts'

export function composeAudit(
  ports: Ports,
  { nodeId }: Config,
  { process }: NodeView,
  { defaultTenant: { kvShards } }: MetaService,
  tenants: TenantDirectory,
): AuditLog {
  // A broker-only node empties `ports.disk` at every start.
  const audit = new AuditLog(ports, nodeId, kvShards, process?.historyDisk ?? ports.disk, tenants)
  process?.auditReloads?.(audit)
  return audit
}
