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
    lookup: new PartitionLookup({ ...new FakeLogs(undefined), upToDate: async () => {} }, { hasMetadata: true }, new Slicer(clock)),
    share: new LoopShare(clock),
    epochs: { check: () => undefined },
    ends: { catchUpEach: stopWhileCatchingUp },
  } as unknown as OffsetDeps)
  const partitions = [0, 1].map((index) => ({ index, leaderEpoch: -1, timeMs: -1, offsetsMax: 0 }))

  const { topics } = await service.list({ topics: [{ name: 'orders', partitions }], isolation: 0 } as never, caller)

  const answered = [0, 1].map((index) => ({ index, error: KAFKA_ERROR.notLeaderOrFollower }))
  assert.deepEqual(topics, [{ name: 'orders', partitions: answered }])
})
