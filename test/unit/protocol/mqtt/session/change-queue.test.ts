// SPDX-License-Identifier: Apache-2.0
// Subscription changes keep their order, and queued packets of the same type are batched.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { setImmediate as settled } from 'node:timers/promises'
import { ChangeQueue } from '../../../../../src/protocol/mqtt/session/change-queue.ts'

function manualQueue() {
  const failures: unknown[] = []
  const queue = new ChangeQueue({ context: { changes: { enter: () => undefined } }, failed: (error: unknown) => failures.push(error) })
  const steps: string[] = []
  let end: (error?: Error) => void = () => {}
  const handlerOf = (kind: string) => (_session: unknown, packets: readonly number[]) =>
    new Promise<void>((resolve, reject) => {
      steps.push(`${kind} ${packets.join()}`)
      end = (error) => (error === undefined ? resolve() : reject(error))
    })
  const handlers = { subscribe: handlerOf('subscribe'), unsubscribe: handlerOf('unsubscribe') }
  const add = (kind: keyof typeof handlers, packet: number, filterCount = 1, isBatchable = true): boolean =>
    queue.add({ handle: handlers[kind], packet, filterCount, isBatchable })
  const endStep = async (error?: Error): Promise<void> => {
    await settled()
    end(error)
    await settled()
  }
  const endAll = async (): Promise<void> => {
    while (!queue.isEmpty) await endStep()
  }
  return { queue, steps, failures, add, endStep, endAll }
}

it('a packet is batched with queued packets of its type, unless it must run alone or the batch is full', async () => {
  const { steps, add, endAll } = manualQueue()
  add('subscribe', 1)
  add('subscribe', 2)
  await settled()
  add('subscribe', 3)
  add('subscribe', 4)
  add('unsubscribe', 5)
  add('unsubscribe', 6)
  add('subscribe', 7)
  add('subscribe', 8, 1, false)
  add('subscribe', 9, 100)
  add('subscribe', 10, 100)
  assert.deepEqual(steps, ['subscribe 1,2'])
  await endAll()
  assert.deepEqual(steps.slice(1), ['subscribe 3,4', 'unsubscribe 5,6', 'subscribe 7', 'subscribe 8', 'subscribe 9', 'subscribe 10'])
})

it('the queue applies backpressure when many filters are pending, and refuses packets only far beyond that', async () => {
  const { queue, add, endAll } = manualQueue()
  let count = 0
  while (queue.hasCapacity) add('subscribe', count++)
  assert.equal(count, 1001)
  while (add('subscribe', count)) count++
  assert.equal(count, 50_000)
  await endAll()
  assert.ok(queue.hasCapacity && add('subscribe', count))
})

it('a failure is reported to the session, and closing the queue drops unstarted changes', async () => {
  const { queue, steps, failures, add, endStep } = manualQueue()
  const failure = new Error('no leader')
  add('subscribe', 1)
  add('unsubscribe', 2)
  add('subscribe', 3)
  await endStep(failure)
  queue.close()
  await endStep()
  await queue.settled()
  assert.deepEqual([steps, failures], [['subscribe 1', 'unsubscribe 2'], [failure]])
})
