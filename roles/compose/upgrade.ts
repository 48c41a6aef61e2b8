// SPDX-License-Identifier: Apache-2.0
// Composes the finalization of an upgrade.
import type { Config } from '#base/config/schema'
import type { Ports } from '#base/port/ports'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import { type MetaService, UpgradeFinalizer } from '#meta'
import type { NodeView } from '../wiring/admin.ts'

export function composeUpgrade(
  ports: Ports,
  config: Config,
  { process, formatMarker, rollbackRisks }: NodeView,
  meta: MetaService,
  nodes: ClusterQueries,
  leads: () => boolean,
): UpgradeFinalizer {
  const markData = async (): Promise<void> => await formatMarker?.raise(meta.compatibility.clusterVersion)
  meta.watchClusterVersion(() => void markData().catch(ports.crash))
  const isConfigured = (): boolean => process?.sourceOf('cluster.finalize_after') !== 'default'
  return new UpgradeFinalizer(ports, config, { versions: meta.versions, nodes, leads, isConfigured, rollbackRisks, markData })
}
