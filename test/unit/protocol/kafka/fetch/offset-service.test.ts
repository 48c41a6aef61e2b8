// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LoopShare } from '#base/async/loop-share'
import { Slicer } from '#base/async/slicer'
import { KAFKA_ERROR } from '../../../../../src/protocol/kafka/codec/kafka-error.ts'
import { type OffsetDeps, OffsetService } from '../../../../../src/protocol/kafka/fetch/offset-service.ts'
import { PartitionLookup } from '../../../../../src/protocol/kafka/fetch/partition-lookup.ts'
import { HandClock } from '../../../hand-clock.ts'
import { FakeCaller, FakeLogs } from '../record/fake-logs.ts'

test('a broker that stops during a ListOffsets request answers every partition with a retriable error', async () => {
  const clock = new HandClock()
  const caller = new FakeCaller()
  const stopWhileCatchingUp = async () => {
    caller.isClosed = true
    return new Map()
  }
  const service = new OffsetService({
    lookup: new PartitionLookup(
      { ...new FakeLogs(undefined), upToDate: async () => {} },
      { hasMetadata: true },
      new Slicer(clock),
      () => true,
    ),
    share: new LoopShare(clock),
    epochs: { check: () => undefined },
    ends: { catchUpEach: stopWhileCatchingUp },
  } as unknown as OffsetDeps)
  const partitions = [0, 1].map((index) => ({ index, leaderEpoch: -1, timeMs: -1, offsetsMax: 0 }))

  const { topics } = await service.list({ topics: [{ name: 'orders', partitions }], isolation: 0 } as never, caller.call(11))

  const answered = [0, 1].map((index) => ({ index, error: KAFKA_ERROR.notLeaderOrFollower }))
  assert.deepEqual(topics, [{ name: 'orders', partitions: answered }])
})

test('a sentinel timestamp that the version of the request lacks is unsupported', async () => {
  const clock = new HandClock()
  const service = new OffsetService({
    lookup: new PartitionLookup(
      { ...new FakeLogs(undefined), upToDate: async () => {} },
      { hasMetadata: true },
      new Slicer(clock),
      () => true,
    ),
    epochs: { check: () => KAFKA_ERROR.fencedLeaderEpoch },
    ends: { catchUpEach: async () => new Map() },
  } as unknown as OffsetDeps)
  const unsupportedIn = async (version: number): Promise<readonly number[]> => {
    const times = [5, -1, -2, -3, -4, -5, -6, -7]
    const request = { topics: [{ name: 'orders', partitions: times.map((timeMs) => ({ index: 0, timeMs })) }], isolation: 0 }
    const { topics } = await service.list(request as never, new FakeCaller().call(version))
    return times.filter((_, at) => topics[0]?.partitions[at]?.error === KAFKA_ERROR.unsupportedVersion)
  }

  assert.deepEqual(await Promise.all([6, 8, 11].map(unsupportedIn)), [[-3, -4, -5, -6, -7], [-5, -6, -7], [-7]])
})
