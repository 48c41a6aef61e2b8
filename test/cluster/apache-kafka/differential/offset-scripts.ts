// SPDX-License-Identifier: Apache-2.0
// Committed offsets, also in transactions.
import { SimRandom } from '../../../sim/world/random.ts'
import { commitOffsets, deleteOffset, describeGroup, fetchOffsets, offsetsOf } from './group-requests.ts'
import type { Pair } from './pair.ts'
import { request } from './raw-requests.ts'
import { errorCodes, type Response, Wire } from './wire.ts'

export async function offsetAdministration(pair: Pair): Promise<void> {
  const wire = new Wire(pair)
  const [group, topic] = ['administered', 'offsets']
  await wire.createTopic(topic, 2)
  for (const fields of [
    { committedOffset: 7, committedLeaderEpoch: 0, committedMetadata: 'größer' },
    { committedOffset: -1 },
    { committedOffset: -5 },
    { committedOffset: Number.MAX_SAFE_INTEGER },
    { committedLeaderEpoch: 9 },
    { committedLeaderEpoch: -7 },
    { committedMetadata: null },
    { committedMetadata: 'm'.repeat(4096) },
    { committedMetadata: 'm'.repeat(4097) },
  ]) {
    await wire.send(commitOffsets(group, offsetsOf(topic, 0, fields)))
    await wire.send(fetchOffsets(group, topic))
  }
  await wire.send(commitOffsets('wide', offsetsOf(topic, 0, { committedMetadata: 'ö'.repeat(4096) })), { accepted: 'group-limits' })
  await wire.send(commitOffsets(group, [...offsetsOf(topic, 2), ...offsetsOf('no-topic', 0)]))
  await wire.send(commitOffsets(group, offsetsOf(topic, -1)))
  await wire.send(commitOffsets(group, offsetsOf(topic, 0), { memberId: 'nobody' }))
  await wire.send(commitOffsets(group, offsetsOf(topic, 0), { memberId: 'nobody', generationIdOrMemberEpoch: 1 }))
  for (const name of ['no-topic', 'not a name', null]) await wire.send(fetchOffsets(group, name))
  for (const version of [1, 2, 5, 7])
    await wire.send(
      request('OFFSET_FETCH', version, { groupId: group, topics: [{ name: topic, partitionIndexes: [0, 1] }], requireStable: false }),
    )
  await wire.send(describeGroup(group))
  await pair.step('describeConsumerGroup', { group })
  await pair.step('listGroups', { prefix: group })
  await pair.step('alterGroupOffsets', { group, offsets: [{ partition: `${topic}-1`, offset: 3, metadata: 'm', epoch: 0 }] })
  await pair.step('deleteGroupOffsets', { group, partitions: [`${topic}-0`, `${topic}-5`, 'no-topic-0'] })
  await wire.send(deleteOffset(group, topic))
  await pair.step('listGroupOffsets', { group })

  await pair.step('deleteTopics', { names: [topic] })
  await pair.eventually<object>('listGroupOffsets', { group }, { until: (offsets) => Object.keys(offsets).length === 0 })
  await wire.createTopic(topic, 2)
  await wire.send(fetchOffsets(group, topic))
  await pair.step('deleteGroups', { groups: [group, 'no-group'] })
}

/** Plain commits, deletions and the offsets of two transactional producers overtake each other in three partitions. */
export async function seededOffsets(pair: Pair, seed: number): Promise<void> {
  const random = new SimRandom(seed)
  const wire = new Wire(pair)
  const group = `overtaken-${seed}`
  const producers = [`${group}-a`, `${group}-b`]
  await wire.createTopic(group, 3)
  for (const client of producers) {
    await pair.step('open', { client, kind: 'producer', properties: { 'transactional.id': client, 'retry.backoff.ms': '10' } })
    await pair.step('initTransactions', { client })
  }
  const open = new Set<string>()
  for (let offset = 1; offset <= 100; offset++) {
    const [index, client] = [random.range(0, 2), random.pick(producers)]
    const action = random.pick(['commit', 'commit', 'send', 'send', 'send', 'send', 'end', 'end', 'delete', 'delete group'])
    if (action === 'commit') await wire.send(commitOffsets(group, offsetsOf(group, index, { committedOffset: offset })))
    else if (action === 'delete') await wire.send(deleteOffset(group, group, index))
    else if (action === 'delete group') await pair.step('deleteGroups', { groups: [group] })
    else if (action === 'send') {
      if (!open.has(client)) await pair.step('beginTransaction', { client })
      open.add(client)
      await pair.step('sendOffsets', { client, group, offsets: [{ partition: `${group}-${index}`, offset, metadata: client }] })
    } else if (open.delete(client)) {
      await pair.step(random.chance(0.8) ? 'commitTransaction' : 'abortTransaction', { client })
      // Kafka answers before it has written the markers.
      await wire.eventually(request('DESCRIBE_TRANSACTIONS', 0, { transactionalIds: [client] }), {
        view: errorCodes,
        until: ({ transactionStates }: Response) => transactionStates[0].transactionState.startsWith('Complete'),
      })
    }
    await wire.send(fetchOffsets(group, random.chance(0.5) ? group : null, {}, random.chance(0.3)))
  }
}
