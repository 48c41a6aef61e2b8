// SPDX-License-Identifier: Apache-2.0
// Requests splits of a simulated cluster's stripes, and observes them.
import { isPlatformError } from '#base/error'
import { GroupSplits } from '#meta'
import type { BrokerCluster, BrokerNode } from '../cluster/broker/broker-cluster.ts'

/** The request may be refused or lost. */
export function requestSplit(cluster: BrokerCluster, { program, serving }: BrokerNode, to: number, onRefused?: () => void): void {
  const splits = serving ? program?.components.find((component) => component instanceof GroupSplits) : undefined
  splits?.request({ kind: 'stripes', to, force: true }).catch((error: unknown) => {
    if (isPlatformError(error)) onRefused?.()
    else cluster.world.fail(error)
  })
}

/** The number of stripes that each serving node routes to. */
export const stripeCounts = (cluster: BrokerCluster): readonly number[] =>
  [...cluster.nodes(), ...cluster.servers()].flatMap(({ serving, program }) =>
    serving && program?.hasLogs === true ? [program.engine.defaultTenant.lineage.count] : [],
  )

/** The node that performs the steps of a split. A step can run in an event of the network, which does not tell. */
export const driverOf = (cluster: BrokerCluster): BrokerNode | undefined =>
  cluster.running().find(({ program }) => program?.hasLogs === true && program.engine.splits.splitter?.drivesHere() === true)
