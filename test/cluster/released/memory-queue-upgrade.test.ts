// SPDX-License-Identifier: Apache-2.0
// Release 0.4.0 has no memory queues, and can take over until the upgrade is finalized.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { channelAt, drain, enqueue, textsOf } from '../backups/rescued-queues.ts'
import { Site } from '../backups/site.ts'
import { eventually } from '../eventually.ts'
import { EXECUTABLE } from '../server-process.ts'
import { RELEASE_0_4_0 } from './commits.ts'
import { buildReleased } from './program.ts'

const TEMPORARY = { durable: false, autoDelete: true }
const IN_MEMORY = { arguments: { 'x-queue-storage': 'memory' } }
const policyOf = (storage: string) => ({ pattern: `^${storage}`, applyTo: 'classic_queues', definition: { 'queue-storage': storage } })

test('queues are replicated until the upgrade is finalized, and those that exist then stay so', async (context) => {
  const site = await Site.plan(context)
  const released = buildReleased(RELEASE_0_4_0).executable
  const restartWith = async (executable: string) => {
    await site.process?.stop()
    await site.start({ executable, settings: ['cluster.finalize_after=never'] })
    return await channelAt(site.ports.amqp)
  }
  let channel = await restartWith(released)
  await channel.assertQueue('old', TEMPORARY)

  channel = await restartWith(EXECUTABLE)
  await channel.assertQueue('during', TEMPORARY)
  for (const queue of ['old', 'during']) await enqueue(channel, queue, [queue])
  await site.api.ask('PUT', '/amqp/policies/kept', policyOf('segment'))
  await assert.rejects(site.api.ask('PUT', '/amqp/policies/volatile', policyOf('memory')), /once the upgrade is finalized/)
  await assert.rejects(channel.assertQueue('asked', IN_MEMORY), /406.*once the upgrade is finalized/)

  channel = await restartWith(released)
  await channel.assertQueue('segment.rolled-back', TEMPORARY)
  assert.equal((await channel.checkQueue('during')).messageCount, 1)

  await restartWith(EXECUTABLE)
  await eventually(() => site.api.ask('POST', '/cluster/finalize'))
  channel = await channelAt(site.ports.amqp)
  await channel.assertQueue('asked', IN_MEMORY)
  for (const queue of ['new', 'segment.new']) await channel.assertQueue(queue, TEMPORARY)
  const queues = await site.list<{ name: string; storage: string }>('/amqp/queues')
  assert.deepEqual(
    queues.flatMap(({ name, storage }) => (storage === 'memory' ? name : [])),
    ['asked', 'new'],
  )

  channel = await restartWith(EXECUTABLE)
  for (const queue of ['old', 'during']) assert.deepEqual(textsOf(await drain(channel, queue)), [queue])
})
