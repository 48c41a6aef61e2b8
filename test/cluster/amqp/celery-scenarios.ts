// SPDX-License-Identifier: Apache-2.0
// What every version of Celery must do: run tasks from three queues, with countdowns and retries, and take no more than its prefetch limit.
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { fileURLToPath } from 'node:url'
import { eventually, until } from '../eventually.ts'
import { linesOf } from '../kafka/kcat.ts'
import { connectAmqp, openChannel, startAmqpCluster, startAmqpNode } from './amqp-nodes.ts'
import { ClientProgram } from './programs/client-program.ts'

const PROGRAM = fileURLToPath(new URL('../../../../test/cluster/amqp/programs/with-celery-queues.py', import.meta.url))
const QUEUES = ['mail', 'images', 'reports']

export async function killWorkersNode(context: TestContext, python: string, type: 'classic' | 'quorum'): Promise<void> {
  const { brokers } = await startAmqpCluster(context)
  const [first, second] = brokers
  const urls = brokers.map(({ url }) => url).join(';')
  const worker = new ClientProgram(context, 'worker', brokers, () => [python, PROGRAM, type, 'worker', urls])
  const channel = await openChannel(await connectAmqp(second))
  for (const queue of QUEUES) await channel.assertQueue(queue, { arguments: { 'x-queue-type': type } })
  // The worker declares the delay queues before it consumes.
  await until(async () => (await channel.checkQueue('reports')).consumerCount === 1, { intervalMs: 500 })
  const submit = (batch: string): Promise<string[]> => linesOf(python, [PROGRAM, type, 'submit', second.url, batch])
  const untilRun = async (tasks: readonly string[]): Promise<void> => {
    assert.equal(tasks.length, 3 * QUEUES.length)
    const missing = (): string[] => tasks.filter((task) => !worker.received.has(task))
    await until(() => missing().length === 0, { what: () => `the worker has not run ${missing().join(' ')}` })
  }
  await untilRun(await submit('before'))
  assert.equal(worker.received.has('dead-lettered'), type === 'quorum', 'only quorum queues delay tasks in the broker')

  // The worker's control queue is in the memory of its node.
  const untilPinged = () => eventually(async () => assert.deepEqual(await linesOf(python, [PROGRAM, type, 'ping', second.url]), ['1']))
  await untilPinged()

  const pending = await submit('during')
  await first.process.kill()
  const later = await submit('after')
  await untilRun(pending)
  await untilRun(later)
  await untilPinged()

  assert.deepEqual(
    [...worker.received].filter((task) => task.startsWith('early:')),
    [],
  )
  assert.equal(worker.runs, 1, 'the worker reconnects by itself')
}

export async function holdOneTask(context: TestContext, python: string, settings: readonly string[] = []): Promise<void> {
  const node = await startAmqpNode(context, { settings })
  await linesOf(python, [PROGRAM, 'classic', 'block', node.url])
  const worker = new ClientProgram(context, 'worker', [node], (url) => [python, PROGRAM, 'classic', 'worker', url])
  await until(() => worker.received.has('block'))
  const channel = await openChannel(await connectAmqp(node))
  await eventually(async () => {
    const queues = await Promise.all(QUEUES.map((queue) => channel.checkQueue(queue)))
    assert.deepEqual(queues.map(({ consumerCount }) => consumerCount).sort(), [1, 1, 1])
    assert.deepEqual(queues.map(({ messageCount }) => messageCount).sort(), [0, 1, 1])
  })
}
