// SPDX-License-Identifier: Apache-2.0
// Registers a filter across the cluster: peers must know it, and local replicas must catch up.
import type { EngineCluster } from '../cluster/engine-cluster.ts'
import type { Stripe } from '../log/stripe.ts'

type Cluster = Pick<EngineCluster, 'addInterest' | 'removeInterest' | 'subscribed' | 'catchUp'>

/**
 * Registers a filter until `cluster.removeInterest`, or not at all on failure. Resolves with the logs that may match, including any
 * discovered while catching up. `matching` returns the currently known ones.
 */
export async function registerClusterInterest(
  cluster: Cluster,
  filter: string,
  matching: () => readonly Stripe[],
): Promise<readonly Stripe[]> {
  const known = new Set(logsOf(matching()))
  cluster.addInterest(filter)
  try {
    await cluster.subscribed([...known])
    const later = logsOf(matching()).filter((log) => !known.has(log))
    if (later.length > 0) await cluster.catchUp(later)
    return matching()
  } catch (error) {
    cluster.removeInterest(filter)
    throw error
  }
}

const logsOf = (stripes: readonly Stripe[]): readonly number[] => stripes.map(({ machine }) => machine.log)
