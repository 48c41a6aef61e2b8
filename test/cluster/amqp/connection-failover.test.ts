// SPDX-License-Identifier: Apache-2.0
// What a connection sees when its broker loses the cluster.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ChannelModel } from 'amqplib'
import { until } from '../eventually.ts'
import { connectAmqp, openChannel, startAmqpCluster } from './amqp-nodes.ts'

const BODY = Buffer.from('body')

const closeCodeOf = (connection: ChannelModel): Promise<unknown> =>
  new Promise((resolve) => connection.on('close', (error) => resolve(error && 'code' in error && error.code)))

test('a broker that is fenced or has no quorum tells its clients to reconnect', async (context) => {
  const [first, second, third] = (await startAmqpCluster(context)).brokers
  const [survivor, fenced] = [await connectAmqp(first), await connectAmqp(third)]
  const [survivorCode, fencedCode] = [closeCodeOf(survivor), closeCodeOf(fenced)]
  const [standby, holder] = [await openChannel(survivor), await openChannel(fenced)]
  await holder.assertQueue('work')
  holder.sendToQueue('work', BODY)
  assert.notEqual(await holder.get('work'), false)
  const redeliveries: unknown[] = []
  await standby.consume('work', (message) => redeliveries.push(message?.fields.redelivered))

  process.kill(third.process.pid, 'SIGSTOP')
  await until(() => redeliveries.length > 0).finally(() => process.kill(third.process.pid, 'SIGCONT'))
  assert.deepEqual([redeliveries, await fencedCode], [[true], 320])
  // The broker closes new connections too, until it has registered a new incarnation.
  const inspect = async () => await (await openChannel(await connectAmqp(third))).checkQueue('work')
  assert.equal((await until(() => inspect().catch(() => undefined))).consumerCount, 1)

  await Promise.all([second.process.kill(), third.process.kill()])
  assert.equal(await survivorCode, 320)
  await assert.rejects(connectAmqp(first), /ConnectionClose|320/)
  assert.equal(await first.process.stop(), 0)
})
