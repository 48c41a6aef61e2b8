// SPDX-License-Identifier: Apache-2.0
// A cluster with one log, whose leader is not that of the metadata.
import { must } from '#base/assert'
import type { StorageType } from '#contract/client/engine-client'
import { GROUP } from '../../../../../roles/wiring/group-ids.ts'
import type { BrokerNode } from '../broker-cluster.ts'
import type { Stage } from './stage.ts'

export const TOPIC = 'once'

/** All topics are in one log. */
export const oneLog = (storage: StorageType): readonly string[] => [
  'engine.default_model=shared',
  'engine.stripes=1',
  `engine.default_storage=${storage}`,
]

interface NodeRoles {
  readonly log: number
  /** The leader of all metadata groups. */
  readonly meta: BrokerNode
  /** The leader of the log. */
  readonly leader: BrokerNode
  /** The log's third voter. */
  readonly follower: BrokerNode
  /** The nodes that do not vote in the log. */
  readonly learners: readonly BrokerNode[]
}

/** Separates the leaders, so that the link to the log can fail while the metadata stays reachable. */
export async function leadApart(stage: Stage, storage: StorageType): Promise<NodeRoles> {
  const nodes = stage.cluster.nodes()
  const { engine, host } = must(nodes[0]?.program, 'all nodes serve')
  const log = must(engine.defaultTenant.logOf(storage, TOPIC), 'stripes are there from the start')
  const { voters } = must(
    host.groups().find(({ id }) => id === GROUP.log + log),
    'every node follows each stripe',
  ).conf
  const [meta, leader, follower] = nodes.filter(({ id }) => voters.includes(id)) as [BrokerNode, BrokerNode, BrokerNode]
  for (const group of [GROUP.metadata, GROUP.offset, GROUP.data]) await stage.world.runUntil(stage.cluster.transfer(group, meta))
  await stage.world.runUntil(stage.cluster.transfer(GROUP.log + log, leader))
  await stage.runFor(1_000)
  return { log, meta, leader, follower, learners: nodes.filter(({ id }) => !voters.includes(id)) }
}
