// SPDX-License-Identifier: Apache-2.0
// Composes online splits, on standalone nodes and cluster members alike.
import type { Ports } from '#base/port/ports'
import type { ClusterQueries } from '#contract/client/cluster/cluster-queries'
import type { TenantDirectory } from '#contract/client/tenant-directory'
import { clusterStripeSplitter, type EngineService } from '#engine'
import { GroupSplits, type MetaService, type Splitters } from '#meta'

/** `engine` is undefined on a meta-only node. A kind without a splitter is refused. */
export function composeSplits(
  ports: Ports,
  meta: MetaService,
  engine: EngineService | undefined,
  nodes: ClusterQueries,
  tenants: TenantDirectory,
): GroupSplits {
  const splitters: Splitters = {
    data: meta.shards.splitters.data,
    offset: meta.shards.splitters.offset,
    stripes: clusterStripeSplitter(nodes, engine?.splits, tenants),
  }
  return new GroupSplits(ports, meta, nodes, splitters)
}
