// SPDX-License-Identifier: Apache-2.0
// Races between nodes, and failures between the metadata and a queue's log.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { integerField, stringField } from '../../../../../src/protocol/amqp/codec/field-table.ts'
import { bindingOf, fanoutNamed, messageTo, queueNamed, topologyNodes } from './topology-nodes.ts'

const unavailable = (): Promise<never> => Promise.reject(new PlatformError(ERROR_CODES.notReady, 'no leader'))

test('concurrent declarations conflict only on the same name', async (context) => {
  const { topology, start, kv, stored } = await topologyNodes()
  const nodes = [topology, (await start(2)).topology]
  await topology.declareExchange(fanoutNamed('x'))
  const { mock } = context.mock.method(kv, 'transaction')
  await Promise.all(
    Array.from({ length: 100 }, async (_, at) => {
      await nodes[at % 2]!.declareQueue(queueNamed(`q${at}`), 1)
      await nodes[at % 2]!.bind(bindingOf('x', `q${at}`), 1)
    }),
  )
  assert.equal(mock.callCount(), 200)
  const [one, other] = await Promise.all(nodes.map((node) => node.declareQueue(queueNamed('same'), 1)))
  assert.deepEqual([one!.queue.id, stored.size], [other!.queue.id, 101])
})

test('a bind and a deletion with if-unused never both succeed', async () => {
  const { topology, start } = await topologyNodes()
  const other = (await start(2)).topology
  await topology.declareQueue(queueNamed('q'), 1)
  const winners = new Set<string>()
  for (let delay = 0; delay < 12; delay++) {
    await topology.declareExchange(fanoutNamed(`x${delay}`))
    await other.upToDate()
    const binding = topology.bind(bindingOf(`x${delay}`, 'q'), 1)
    for (let left = delay; left > 0; left--) await undefined
    const outcomes = await Promise.allSettled([binding, other.deleteExchange('/', `x${delay}`, true)])
    winners.add(outcomes.map(({ status }) => status).join())
  }
  assert.deepEqual([...winners].sort(), ['fulfilled,rejected', 'rejected,fulfilled'])
})

test('a queue that is declared again has no old bindings, and a late deletion misses it', async (context) => {
  const { topology, start, kv, sweep, rowCount } = await topologyNodes()
  const { queue } = await topology.declareQueue(queueNamed('q'), 1)
  await Promise.all(Array.from({ length: 150 }, (_, at) => topology.bind(bindingOf('amq.fanout', 'q', `${at}`), 1)))
  context.mock.method(kv, 'transaction').mock.mockImplementationOnce(unavailable, 1)
  await topology.deleteQueue('/', 'q', {}, 1)
  await topology.declareQueue(queueNamed('q'), 1)
  assert.equal(await rowCount(), 101)
  const { router, publish } = await start(2)
  assert.deepEqual(router.route('/', messageTo('amq.fanout', '')), [])
  await sweep()
  assert.equal(await rowCount(), 1)
  await topology.deleteIfUnused(queue)
  assert.equal(await publish(messageTo('', 'q')), 'stored')
})

test('a queue that a restore left out of its log confirms nothing until it is recreated', async () => {
  const { topology, stored, publish } = await topologyNodes()
  const { queue } = await topology.declareQueue(queueNamed('q', { arguments: new Map([['x-max-length', integerField(7)]]) }), 1)
  await topology.bind(bindingOf('amq.fanout', 'q'), 1)
  const message = messageTo('amq.fanout', '')
  await publish(message)
  await assert.rejects(topology.deleteQueue('/', 'q', { ifEmpty: true }, 1), /not empty/)
  stored.clear()
  assert.deepEqual([await publish(message), await publish(message)], ['failed', 'stored'])
  assert.equal(stored.get(queue.uid)?.settings.lengthMax, 7)
  stored.clear()
  assert.equal((await topology.inspectQueue('/', 'q', 1)).messages, 0)
  assert.equal(await publish(message), 'stored')
})

test('an interrupted conditional deletion is completed by the next publisher or sweep', async (context) => {
  const { topology, kv, publish, sweep, rowCount } = await topologyNodes()
  const { mock } = context.mock.method(kv, 'transaction')
  for (const name of ['published', 'swept']) {
    await topology.declareQueue(queueNamed(name), 1)
    mock.mockImplementationOnce(unavailable, mock.callCount() + 1)
    await assert.rejects(topology.deleteQueue('/', name, { ifEmpty: true }, 1), /no leader/)
  }
  mock.mockImplementationOnce(unavailable)
  assert.deepEqual([await publish(messageTo('', 'published')), await rowCount()], ['failed', 2])
  assert.deepEqual([await publish(messageTo('', 'published')), await rowCount()], ['deleted', 1])
  await sweep()
  assert.equal(await rowCount(), 0)
})

test('the second sweep removes what an interrupted declaration or deletion left in a log', async (context) => {
  const { topology, kv, queues, stored, publish, sweep } = await topologyNodes()
  const { queue } = await topology.declareQueue(queueNamed('kept'), 1)
  await topology.declareQueue(queueNamed('deleted'), 1)
  await publish(messageTo('', 'deleted'))
  context.mock.method(queues, 'delete').mock.mockImplementationOnce(unavailable)
  await assert.rejects(topology.deleteQueue('/', 'deleted', {}, 1), /no leader/)
  context.mock.method(kv, 'transaction').mock.mockImplementationOnce(unavailable)
  await assert.rejects(topology.declareQueue(queueNamed('declared'), 1), /no leader/)
  await sweep()
  assert.equal(stored.size, 3)
  await sweep()
  assert.deepEqual([...stored.keys()], [queue.uid])
})

test('a queue whose row this version cannot read is not taken for an orphan', async () => {
  const { topology, kv, stored, sweep } = await topologyNodes()
  await topology.declareQueue(queueNamed('q'), 1)
  await kv.put(Buffer.from('table/amqp/q["/","q"]'), Buffer.from('{"version":2}'))
  for (let round = 0; round < 3; round++) await sweep()
  assert.deepEqual([topology.catalog.counts.queue, stored.size], [0, 1])
})

test('a replicated exclusive queue survives neither a close during its declaration nor a restart', async () => {
  const { topology, start, stored, sweep, rowCount } = await topologyNodes()
  const exclusive = { isExclusive: true, arguments: new Map([['x-queue-storage', stringField('segment')]]) }
  await Promise.all([topology.declareQueue(queueNamed('closed', exclusive), 1), topology.releaseConnection(1, true)])
  assert.deepEqual([stored.size, await rowCount()], [0, 0])
  for (const name of ['again', 'forgotten']) await topology.declareQueue(queueNamed(name, exclusive), 2)
  await topology.stop()
  const { queue } = await (await start(1, 2)).topology.declareQueue(queueNamed('again', exclusive), 2)
  await sweep()
  assert.deepEqual([queue.owner?.bootEpoch, [...stored.keys()], await rowCount()], [2, [queue.uid], 1])
})

test('the cleanup after a lost consumer spares an auto-delete exchange that was just declared again, but a request does not', async () => {
  const { topology, start, sweep } = await topologyNodes()
  const other = (await start(2)).topology
  const exchange = fanoutNamed('x', { isAutoDelete: true })
  const leave = async (isLost: boolean, isDeclaredAgain: boolean): Promise<boolean> => {
    await topology.declareExchange(exchange)
    const { queue } = await topology.declareQueue(queueNamed('q', { isAutoDelete: true }), 1)
    await topology.bind(bindingOf('x', 'q'), 1)
    if (isDeclaredAgain) await other.declareExchange(exchange)
    await topology.consumersLeft(queue, isLost)
    return topology.catalog.exchange('/', 'x') !== undefined
  }
  assert.deepEqual([await leave(true, false), await leave(false, true), await leave(true, true)], [false, false, true])
  await sweep()
  assert.equal(topology.catalog.exchange('/', 'x'), undefined)
})

test('oversized arguments are refused', async () => {
  const { topology } = await topologyNodes()
  const large = new Map([['note', stringField('x'.repeat(8192))]])
  await assert.rejects(topology.declareQueue(queueNamed('large', { arguments: large }), 1), /larger than 8192 bytes/)
})
