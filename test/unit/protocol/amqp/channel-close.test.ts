// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { Deliveries } from '../../../../src/protocol/amqp/channel/deliveries.ts'
import { HandClock } from '../../hand-clock.ts'

/** Closes a channel that has used a queue. Resolves with the errors that ended the connection before close-ok could be sent. */
async function close(commit: () => Promise<void>): Promise<readonly string[]> {
  const failures: string[] = []
  const queue = { id: 1, name: 'jobs', type: 'classic', arguments: new Map() }
  const holder = { acquire: async () => ({ messages: [], ready: 0 }), close: commit }
  const host = {
    deps: {
      ports: { clock: new HandClock() },
      engine: { queues: { openHolder: () => holder } },
      topology: { queueFor: () => queue, withQueue: (_: unknown, use: (id: number) => unknown) => use(queue.id) },
    },
    authorizer: { scope: { deliveryWaitMs: 0 }, require() {} },
    output: { send() {} },
    fail: ({ message }: Error) => void failures.push(message),
  }
  const deliveries = new Deliveries(host as never, 1, () => assert.fail('nothing is delivered'))
  await deliveries.get(queue.name, false)
  await deliveries.close()
  return failures
}

test('a channel closes normally when its acknowledgements are committed', async () => {
  assert.deepEqual(await close(async () => {}), [])
})

test('a channel whose acknowledgements were not committed ends its connection, and so gets no close-ok', async () => {
  const failures = await close(() => Promise.reject(new PlatformError(ERROR_CODES.outcomeUnknown, 'the log has no leader')))
  assert.match(failures.join(), /deliveries were requeued/)
})
