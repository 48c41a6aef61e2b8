// SPDX-License-Identifier: Apache-2.0
// Makes an interest in a filter take effect: in a cluster the other nodes must know of it, and the replicas here must have all that was committed before.
import type { EngineCluster } from '../cluster/engine-cluster.ts'
import type { Stripe } from '../log/stripe.ts'

type Cluster = Pick<EngineCluster, 'want' | 'unwant' | 'subscribed' | 'catchUp'>

/**
 * Tells the other nodes that the filter is wanted here, until `cluster.unwant`. Resolves with the logs that it concerns, those too of which only other nodes knew.
 * When it rejects, the filter is not wanted. `concerned` finds these logs as of the moment of its call.
 */
export async function wantFromCluster(cluster: Cluster, filter: string, concerned: () => readonly Stripe[]): Promise<readonly Stripe[]> {
  const known = new Set(logsOf(concerned()))
  cluster.want(filter)
  try {
    await cluster.subscribed([...known])
    const later = logsOf(concerned()).filter((log) => !known.has(log))
    if (later.length > 0) await cluster.catchUp(later)
    return concerned()
  } catch (error) {
    cluster.unwant(filter)
    throw error
  }
}

const logsOf = (stripes: readonly Stripe[]): readonly number[] => stripes.map(({ machine }) => machine.log)
