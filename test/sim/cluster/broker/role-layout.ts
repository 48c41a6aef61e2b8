// SPDX-License-Identifier: Apache-2.0
// Which roles the nodes of a simulated cluster have. Layouts come from a random stream of their own, so a seed draws the same faults and clients with or without one.
import { isBrokerNode } from '#base/node-kind'
import type { NodeId } from '#base/port/peer-transport'
import type { SimRandom } from '../../world/random.ts'
import type { BrokerConfiguration } from './broker-configuration.ts'

const FOUNDERS = 3
const FOUNDER_ROLES = [['meta'], ['meta', 'broker'], ['meta', 'engine'], ['meta', 'broker', 'engine']]
const JOINER_ROLES = [['engine'], ['broker', 'engine']]

/** Keeps the drawn number of engines. Those that are not founders join. */
export function withRoleLayout(drawn: BrokerConfiguration, random: SimRandom): BrokerConfiguration {
  const kind = random.pick(['uniform', 'split', 'mixed'])
  if (kind === 'uniform') return drawn
  const founders = Array.from({ length: FOUNDERS }, () => (kind === 'split' ? ['meta'] : random.pick(FOUNDER_ROLES)))
  const joining = drawn.voters - founders.filter((roles) => roles.includes('engine')).length
  const joiners = Array.from({ length: joining }, () => (kind === 'split' ? ['engine'] : random.pick(JOINER_ROLES)))
  const layout = [...founders, ...joiners]
  // Clients need somewhere to go while one node is down.
  const brokers = Math.max(drawn.brokers, 2 - layout.filter((roles) => roles.includes('broker')).length)
  return { ...drawn, voters: FOUNDERS, brokers, layout }
}

export function rolesOf(node: NodeId, { layout, voters, votersServe, scaling }: BrokerConfiguration): readonly string[] {
  if (isBrokerNode(node)) return ['broker']
  const drawn = layout?.[node - 1]
  if (drawn !== undefined) return drawn
  if (votersServe) return ['meta', 'broker', 'engine']
  return node > voters && scaling?.replaces === false ? ['engine'] : ['meta', 'engine']
}
