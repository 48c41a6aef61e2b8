// SPDX-License-Identifier: Apache-2.0
// Brings up a cluster whose role layout has nodes besides the founders.
import { STRIPE_REPLICAS } from '#contract/client/stripe-set'
import { GROUP } from '../../../../roles/wiring/group-ids.ts'
import { SimFailure } from '../../world/world.ts'
import { waitUntil } from '../liveness.ts'
import { addressOf } from '../meta/meta-program.ts'
import type { BrokerCluster } from './broker-cluster.ts'
import { sharedGroupsOf } from './broker-program.ts'

/** Adds the nodes that are not founders, all at once, so that several engines compete to bootstrap the stripes. */
export async function assembleLayout(cluster: BrokerCluster): Promise<void> {
  const { world, configuration } = cluster
  const until = (what: string, holds: () => boolean): Promise<void> =>
    waitUntil(world, configuration.host, what, holds, () => cluster.describe())
  const founders = cluster.nodes().slice(0, configuration.voters)
  await until('the founders serve', () => founders.every(({ serving }) => serving))
  const joiners = cluster.nodes().slice(founders.length)
  const added = joiners.map(({ id }) => cluster.order({ action: 'add', node: id, address: addressOf(id) }))
  if ((await world.runUntil(Promise.all(added))).includes(false)) throw new SimFailure('a node could not be added')
  const engines = cluster.withRole('engine')
  const areEngines = (voters: readonly number[]): boolean =>
    voters.length === STRIPE_REPLICAS && voters.every((voter) => engines.some(({ id }) => id === voter))
  await until('only engines vote in the stripes', () =>
    engines.every(
      ({ program }) =>
        program !== undefined &&
        sharedGroupsOf(program).every(({ id, leader, conf }) => id < GROUP.log || (leader !== 0 && areEngines(conf.voters))),
    ),
  )
}
