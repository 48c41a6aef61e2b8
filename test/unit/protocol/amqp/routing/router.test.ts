// SPDX-License-Identifier: Apache-2.0
// The limits of routing, and of refused messages that are dead-lettered.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { integerField, stringField } from '../../../../../src/protocol/amqp/codec/field-table.ts'
import { bindingOf, messageTo, queueNamed, topologyNodes } from '../topology/topology-nodes.ts'

const FULL_QUEUE = new Map([
  ['x-max-length', integerField(0)],
  ['x-overflow', stringField('reject-publish-dlx')],
  ['x-dead-letter-exchange', stringField('amq.fanout')],
])

test('a message that needs too many steps or copies is refused', async () => {
  const { topology, router } = await topologyNodes()
  for (let at = 0; at < 32; at++) {
    await topology.declareQueue(queueNamed(`q${at}`), 1)
    await topology.bind(bindingOf('amq.topic', `q${at}`, `${'#.a.'.repeat(63)}#`), 1)
  }
  const message = messageTo('amq.topic', 'a.'.repeat(127))
  assert.equal(router.route('/', message).length, 32)
  const extraKeys = { cc: Array.from({ length: 400 }, () => message.routingKey), bcc: [] }
  assert.throws(() => router.route('/', { ...message, extraKeys }), /PRECONDITION_FAILED - routing the message takes more than/)
  assert.throws(() => router.route('/', { ...message, body: Buffer.alloc(16 << 20) }), /copies of the message for 32 queues exceed/)
})

test('full queues that dead-letter into each other pass a refused message on once each', async () => {
  const { topology, publish } = await topologyNodes()
  for (let at = 0; at <= 12; at++) {
    await topology.declareQueue(queueNamed(`q${at}`, at < 12 ? { arguments: FULL_QUEUE } : {}), 1)
    await topology.bind(bindingOf('amq.fanout', `q${at}`), 1)
  }
  assert.equal(await publish(messageTo('', 'q0')), 'full')
  assert.equal((await topology.inspectQueue('/', 'q12', 1)).messages, 12)
})
