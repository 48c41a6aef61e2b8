// SPDX-License-Identifier: Apache-2.0
// Virtual hosts at run time, and deletions that are interrupted or race with declarations.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Topology } from '../../../../../src/protocol/amqp/topology/topology.ts'
import { bindingOf, fanoutNamed, policyOf, queueNamed, topologyNodes } from './topology-nodes.ts'

const vhost = 'shop'

async function fill(topology: Topology): Promise<void> {
  await topology.declareExchange(fanoutNamed('x', { vhost }))
  for (const name of ['a', 'b']) await topology.declareQueue(queueNamed(name, { vhost }), 1)
  await topology.bind({ ...bindingOf('x', 'a'), vhost }, 1)
  await topology.bind({ ...bindingOf('amq.direct', 'amq.fanout'), vhost, destinationKind: 'exchange' }, 1)
  await topology.policies.put(policyOf('p', { expires: 1 }, { vhost }))
  await topology.operatorPolicies.put(policyOf('p', { expires: 1 }, { vhost }))
}

test('a deletion that stops after any commit is finished by another node, and leaves nothing', async (context) => {
  for (let commits = 1, isInterrupted = true; isInterrupted; commits++) {
    const { topology, start, kv, stored, sweep, rowCount } = await topologyNodes()
    await topology.vhosts.put({ name: vhost, description: 'old' })
    await fill(topology)
    const transaction = kv.transaction.bind(kv)
    let left = commits
    const { mock } = context.mock.method(kv, 'transaction', (...args: Parameters<typeof transaction>) =>
      left-- > 0 ? transaction(...args) : Promise.reject(new PlatformError(ERROR_CODES.notReady, 'no leader')),
    )
    const cleaned: string[] = []
    topology.vhosts.onDelete(async (name) => void cleaned.push(name))
    isInterrupted = await topology.vhosts.delete(vhost).then(
      () => false,
      () => true,
    )
    await topology.stop()
    assert.equal(topology.vhosts.has(vhost), false)
    await assert.rejects(topology.declareQueue(queueNamed('late', { vhost }), 1), /vhost 'shop' not found/)
    const next = (await start(2)).topology
    next.vhosts.onDelete(async (name) => void cleaned.push(name))
    mock.restore()
    for (let count = 0; count < 3; count++) await sweep()
    assert.deepEqual([await rowCount(), stored.size, cleaned[0]], [0, 0, vhost], `after ${commits} commits`)
    assert.equal(await next.vhosts.put({ name: vhost }), true)
    assert.equal(next.vhosts.get(vhost)?.description, '')
  }
})

test('declarations on another node never outlive a concurrent deletion', async () => {
  const { topology, start, rowCount, stored, sweep } = await topologyNodes()
  const other = (await start(2)).topology
  const closed: string[] = []
  other.vhosts.onClose((name) => closed.push(name))
  for (let delay = 0; delay < 40; delay += 4) {
    await topology.vhosts.put({ name: vhost })
    const deletion = (async () => {
      for (let left = delay; left > 0; left--) await undefined
      await topology.vhosts.delete(vhost)
    })()
    await Promise.allSettled([
      other.declareQueue(queueNamed('q', { vhost }), 1),
      other.declareExchange(fanoutNamed('x', { vhost })),
      other.policies.put(policyOf('p', { expires: 1 }, { vhost })),
    ])
    await deletion
    assert.equal(await rowCount(), 0)
  }
  for (let count = 0; count < 3; count++) await sweep()
  assert.deepEqual([stored.size, new Set(closed)], [0, new Set([vhost])])
})

test('removal from the configuration closes a virtual host, and only a deletion removes its queues', async () => {
  const { topology, amqp, stored } = await topologyNodes()
  const { vhosts } = topology
  const closed: string[] = []
  const configure = (...names: string[]): void => {
    amqp.virtualHosts = names
    vhosts.reload(names)
  }
  vhosts.onClose((name) => closed.push(name))
  configure(vhost)
  assert.equal(await vhosts.put({ name: vhost, tags: ['eu'] }), false)
  await fill(topology)
  for (const name of ['/', vhost]) await assert.rejects(vhosts.delete(name), /cannot be deleted|amqp.virtual_hosts/)
  configure()
  assert.deepEqual([closed, vhosts.has(vhost), stored.size], [[vhost], false, 2])
  assert.deepEqual([await vhosts.delete(vhost), await vhosts.delete(vhost), stored.size], [true, false, 0])
})

test('the default queue type goes to the declarations that can have it', async () => {
  const { topology } = await topologyNodes()
  await topology.vhosts.put({ name: '/', defaultQueueType: 'quorum' })
  await topology.vhosts.put({ name: '/', description: 'keeps the type' })
  const typeOf = async (name: string, rest = {}) => (await topology.declareQueue(queueNamed(name, rest), 1)).queue.type
  assert.deepEqual([await typeOf('a'), await typeOf('a')], ['quorum', 'quorum'])
  for (const [name, rest] of Object.entries({ b: { isDurable: false }, c: { isExclusive: true }, d: { isAutoDelete: true } }))
    assert.equal(await typeOf(name, rest), 'classic')
})

test('nothing is stored for a change without effect', async () => {
  const { topology, rowCount } = await topologyNodes()
  assert.deepEqual([await topology.vhosts.put({ name: '/' }), await rowCount()], [false, 0])
})
