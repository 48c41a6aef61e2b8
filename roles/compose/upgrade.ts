// SPDX-License-Identifier: Apache-2.0
// Composes the migration and the finalization of an upgrade.
import type { Config } from '#base/config/schema'
import type { Ports } from '#base/port/ports'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import { type MetaService, UpgradeFinalizer } from '#meta'
import { Migration } from '../migration/migration.ts'
import type { MigrationDeps } from '../migration/steps.ts'
import type { NodeView } from '../wiring/admin.ts'

export const composeMigration = (
  ports: Ports,
  config: Config,
  view: NodeView,
  services: Omit<MigrationDeps, 'meta' | 'markData'> & { readonly meta: MetaService },
): Migration => new Migration(ports, config, { ...services, markData: dataMarker(view, services.meta) })

const dataMarker =
  ({ formatMarker }: NodeView, { compatibility }: MetaService) =>
  async (): Promise<void> =>
    await formatMarker?.raise(compatibility.clusterVersion)

export function composeUpgrade(
  ports: Ports,
  config: Config,
  view: NodeView,
  meta: MetaService,
  nodes: ClusterQueries,
  leads: () => boolean,
): UpgradeFinalizer {
  const { process, rollbackRisks } = view
  const markData = dataMarker(view, meta)
  meta.watchClusterVersion(() => void markData().catch(ports.crash))
  const isConfigured = (): boolean => process?.sourceOf('cluster.finalize_after') !== 'default'
  return new UpgradeFinalizer(ports, config, { versions: meta.versions, nodes, leads, isConfigured, rollbackRisks, markData })
}
