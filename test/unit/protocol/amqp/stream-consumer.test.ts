// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LoopShare } from '#base/async/loop-share'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { ReadResult } from '#contract/client/engine-client'
import type { AmqpContext } from '../../../../src/protocol/amqp/context.ts'
import { StreamConsumer } from '../../../../src/protocol/amqp/stream/stream-consumer.ts'
import { ManualClock, settled } from '../../engine/engine-node.ts'

test('a stream consumer reports a failed read, repeats it, and reports what retention has removed meanwhile', async () => {
  const clock = new ManualClock()
  const reports: unknown[] = []
  const read = async (): Promise<ReadResult> => {
    if (reports.length === 0) throw new PlatformError(ERROR_CODES.notReady, 'no host answers')
    return { batches: [], from: 10, next: 10, atEnd: true }
  }
  const engine = { read, extent: () => ({ first: 10, end: 10 }), partitions: { expectGrowth: () => {} } }
  const consumer = new StreamConsumer({ engine, ports: { clock } } as unknown as AmqpContext, new LoopShare(clock), {
    log: 1,
    topic: 'stream',
    from: 3,
    sinceMs: 0,
    accepts: () => true,
    listener: { onMessages: () => assert.fail('the stream is empty'), onQueueDeleted: () => {} },
    onReadFailure: (...report) => reports.push(report),
    onLost: (...report) => reports.push(report),
    onClosed: () => {},
  })
  consumer.addCredit(1)
  for (let round = 0; round < 3; round++) {
    await settled()
    await clock.pass(1_000)
  }
  assert.deepEqual(reports, [
    [3, 'no host answers'],
    [3, 7],
  ])
})
