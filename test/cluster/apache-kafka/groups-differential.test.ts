// SPDX-License-Identifier: Apache-2.0
// Consumer groups, committed offsets and share groups behave as in Apache Kafka.
import { test } from 'node:test'
import { findCoordinator } from './differential/group-requests.ts'
import * as groups from './differential/group-scripts.ts'
import * as offsets from './differential/offset-scripts.ts'
import { Pair } from './differential/pair.ts'
import * as shares from './differential/share-scripts.ts'
import { errorCodes, Wire } from './differential/wire.ts'

const SEEDS = [1, 2, 3]

/** With these settings, Kafka too assigns within the heartbeat that changes a group, and soon notices new topics. */
const settings = {
  'group.initial.rebalance.delay.ms': 0,
  'group.consumer.assignment.interval.ms': 0,
  'group.consumer.assignor.offload.enable': false,
  'group.consumer.min.heartbeat.interval.ms': 500,
  'group.consumer.heartbeat.interval.ms': 500,
  'group.share.assignment.interval.ms': 0,
  'group.share.assignor.offload.enable': false,
}

test('groups and their offsets behave as in Apache Kafka', { timeout: 600_000 }, async (context) => {
  const pair = await Pair.start(context, { area: 'groups', kafka: { settings } })
  // Kafka creates its internal topics on first use.
  await new Wire(pair).eventually(findCoordinator('g'), { view: errorCodes })
  await Promise.all([
    pair.script('classic rebalance', () => groups.classicRebalance(pair)),
    pair.script('classic static members', () => groups.classicStaticMembers(pair)),
    pair.script('unknown groups', () => groups.unknownGroups(pair)),
    pair.script('consumer reconciliation', () => groups.consumerReconciliation(pair)),
    pair.script('group configs', () => groups.groupConfigs(pair)),
    pair.script('offset administration', () => offsets.offsetAdministration(pair)),
  ])
  await Promise.all([
    pair.script('Java classic consumers', () => groups.javaConsumers(pair, 'classic')),
    pair.script('Java KIP-848 consumers', () => groups.javaConsumers(pair, 'consumer')),
    pair.script('Java migration', () => groups.migration(pair)),
    pair.script('Java share consumer', () => shares.javaShareConsumer(pair)),
  ])
  await Promise.all([
    pair.script('share locks', () => shares.shareLocks(pair)),
    pair.script('share assignment', () => shares.shareAssignment(pair)),
    pair.script('share reset', () => shares.shareReset(pair)),
    pair.script('share sessions', () => shares.shareSessions(pair)),
    pair.script('share administration', () => shares.shareAdministration(pair)),
  ])
  for (const seed of SEEDS)
    await Promise.all([
      pair.script(`seeded membership ${seed}`, () => groups.seededMembership(pair, seed)),
      pair.script(`seeded offsets ${seed}`, () => offsets.seededOffsets(pair, seed)),
      pair.script(`seeded acknowledgements ${seed}`, () => shares.seededAcknowledgements(pair, seed)),
    ])
  pair.verify()
})
