// SPDX-License-Identifier: Apache-2.0
// Which policy applies, and how the queue logs come to follow it.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NamePattern } from '#base/text/name-pattern'
import { ExactNumber } from '#base/value/value'
import { tableFromJson, tableToJson } from '../../../../../src/protocol/amqp/codec/field-json.ts'
import { effectiveArguments } from '../../../../../src/protocol/amqp/topology/arguments.ts'
import { policyRowOf } from '../../../../../src/protocol/amqp/topology/policies.ts'
import { PolicyIndex, StoredPolicy } from '../../../../../src/protocol/amqp/topology/policy-index.ts'
import type { PolicyDeclaration } from '../../../../../src/protocol/amqp/topology/policy-model.ts'
import { keyOf, storeTable } from '../../../../../src/protocol/amqp/topology/rows.ts'
import type { Topology } from '../../../../../src/protocol/amqp/topology/topology.ts'
import { SimRandom } from '../../../../sim/world/random.ts'
import { bindingOf, fanoutNamed, messageTo, policyOf, queueNamed, topologyNodes } from './topology-nodes.ts'

type Json = PolicyDeclaration['definition']

const QUORUM = { 'x-queue-type': 'quorum' }

async function declare(topology: Topology, name: string, own: Json = {}) {
  const { queue } = await topology.declareQueue(queueNamed(name, { arguments: tableFromJson(own) }), 1)
  return { queue, effective: () => tableToJson(effectiveArguments(queue)) }
}

test('a policy overrides an argument only where RabbitMQ lets it, and an operator policy caps both', async () => {
  const { topology } = await topologyNodes()
  const own = { 'x-max-length': 5, 'x-message-ttl': 5, 'x-overflow': 'drop-head' }
  const classic = await declare(topology, 'classic', own)
  const quorum = await declare(topology, 'quorum', { ...own, ...QUORUM })
  await topology.policies.put(policyOf('p', { 'max-length': 2, 'message-ttl': 9, overflow: 'reject-publish' }))
  assert.deepEqual(classic.effective(), { ...own, 'x-max-length': 2 })
  assert.deepEqual(quorum.effective(), { ...own, ...QUORUM, 'x-max-length': 2, 'x-overflow': 'reject-publish' })
  await topology.operatorPolicies.put(policyOf('p', { 'max-length': 3, 'message-ttl': 1 }))
  assert.deepEqual(classic.effective(), { ...own, 'x-max-length': 2, 'x-message-ttl': 1 })
  await topology.policies.delete('/', 'p')
  assert.deepEqual(classic.effective(), { ...own, 'x-max-length': 3, 'x-message-ttl': 1 })
  await declare(topology, 'classic', own)
})

test('a policy with a key that the type does not support gives way to the next', async () => {
  const { topology } = await topologyNodes()
  await topology.policies.put(policyOf('high', { 'delivery-limit': 3 }, { priority: 1 }))
  await topology.policies.put(policyOf('low', { 'max-length': 3 }, { priority: -1 }))
  const queues = [await declare(topology, 'classic'), await declare(topology, 'quorum', QUORUM)]
  assert.deepEqual(
    queues.map(({ queue }) => queue.applied?.policy?.name),
    ['low', 'high'],
  )
})

test('the index selects what testing every pattern selects', () => {
  const random = new SimRandom(1)
  const pick = <T>(items: readonly T[]): T => items[random.bytes(1)[0]! % items.length]!
  const text = (parts: readonly string[]): string => Array.from({ length: pick([1, 2, 3, 4]) }, () => pick(parts)).join('')
  for (let round = 0; round < 200; round++) {
    const index = new PolicyIndex()
    const policies = Array.from({ length: 6 }, (_, at) => {
      const pattern = pick(['^', '^', '']) + text(['a', 'b', 'a?', 'b*', 'a{0,1}', '\\.', '\\.?', '.', '|a', '(?i)', '(a|b)', '$', 'b+'])
      return new StoredPolicy(policyRowOf('policy', policyOf(`p${at}`, { expires: 1 }, { pattern, priority: -at }), false))
    })
    for (const policy of policies) index.add(policy)
    const patterns = policies.map(({ pattern }) => new NamePattern(pattern))
    for (const name of Array.from({ length: 20 }, () => text(['a', 'b', '.', 'A'])))
      assert.equal(index.select('classic', name), policies[patterns.findIndex((pattern) => pattern.matches(name))], name)
  }
})

test('invalid policies are refused with their cause', async () => {
  const { topology } = await topologyNodes()
  const refusals: readonly (readonly [PolicyDeclaration, RegExp])[] = [
    [policyOf('p', {}), /empty/],
    [policyOf('p', { 'x-max-length': 1 }), /use 'max-length'/],
    [policyOf('p', { 'max-length': new ExactNumber('1.0') }), /not 1\.0/],
    [policyOf('p', { 'max-length': '1' }), /'max-length' must be an integer of at least 0, not "1"/],
    [policyOf('p', { expires: 0 }), /at least 1/],
    [policyOf('p', { expires: 1 }, { pattern: '(' }), /pattern/],
    [policyOf('p', { expires: 1 }, { vhost: 'missing' }), /vhost 'missing' not found/],
    [policyOf('', { expires: 1 }), /name/],
  ]
  for (const [policy, cause] of refusals) await assert.rejects(topology.policies.put(policy), cause)
  await assert.rejects(topology.operatorPolicies.put(policyOf('p', { 'dead-letter-exchange': 'x' })), /operator policy cannot/)
  assert.deepEqual(topology.policies.list(), [])
})

test('a change reconfigures only the queues that the policy matches or matched', async (context) => {
  const { topology, queues, stored } = await topologyNodes()
  const declared = await Promise.all(['a1', 'a2', 'b1', 'c1'].map((name) => declare(topology, name)))
  const lengths = () => declared.map(({ queue }) => stored.get(queue.uid)?.settings.lengthMax)
  await topology.policies.put(policyOf('p', { 'max-length': 1 }, { pattern: '^a' }))
  assert.deepEqual(lengths(), [1, 1, undefined, undefined])
  const { mock } = context.mock.method(queues.configurator, 'configure')
  await topology.policies.put(policyOf('p', { 'max-length': 2 }, { pattern: '^b' }))
  assert.deepEqual(lengths(), [undefined, undefined, 2, undefined])
  assert.deepEqual(
    mock.calls.map((call) => call.arguments[1].size),
    [3],
  )
})

test('a queue that is declared while a policy changes gets the new one', async (context) => {
  const { topology, queues, stored } = await topologyNodes()
  const { create } = queues
  context.mock.method(queues, 'create', async (...args: Parameters<typeof create>) => {
    await create(...args)
    await topology.policies.put(policyOf('p', { 'max-length': 1 }))
  })
  assert.equal(stored.get((await declare(topology, 'q')).queue.uid)?.settings.lengthMax, 1)
})

test('a new leader repairs settings that are older or newer than the policies', async () => {
  const { topology, start, stored, sweep } = await topologyNodes()
  const declared = [await declare(topology, 'a'), await declare(topology, 'b')]
  await topology.policies.put(policyOf('p', { 'max-length': 1 }, { pattern: 'a' }))
  await topology.stop()
  for (const queue of stored.values()) Object.assign(queue.settings, { lengthMax: 7 })
  await start(1, 2)
  await sweep()
  assert.deepEqual(
    declared.map(({ queue }) => stored.get(queue.uid)?.settings.lengthMax),
    [1, undefined],
  )
})

test('the fixed arguments of an earlier import hold until a policy sets their key', async () => {
  const { topology, kv } = await topologyNodes()
  const fixed = { 'x-max-length': 2, 'x-dead-letter-exchange': 'dead' }
  const declared = { vhost: '/', name: 'q', uid: 5, isDurable: true, isAutoDelete: false, arguments: '' }
  const entry = { kind: 'queue', ...declared, log: 1, policy: storeTable(tableFromJson(fixed)) } as const
  await kv.put(Buffer.from(`table/amqp/${keyOf(entry)}`), Buffer.from(JSON.stringify({ version: 1, entry })))
  await topology.declareExchange(fanoutNamed('dead'))
  const { effective } = await declare(topology, 'q')
  assert.deepEqual(effective(), fixed)
  await topology.policies.put(policyOf('p', { 'max-length': 9 }))
  assert.deepEqual(effective(), { ...fixed, 'x-max-length': 9 })
  await topology.policies.delete('/', 'p')
  assert.deepEqual(effective(), fixed)
})

test('an alternate exchange follows the policy on every node, also for a predeclared exchange', async () => {
  const { topology, start } = await topologyNodes()
  const other = await start(2)
  const { queue } = await declare(other.topology, 'rest')
  await topology.bind(bindingOf('amq.fanout', 'rest'), 1)
  const route = async (exchange: string) => {
    await other.topology.upToDate()
    return other.router.route('/', messageTo(exchange, 'unbound'))
  }
  assert.deepEqual(await route('amq.direct'), [])
  await topology.policies.put(policyOf('p', { 'alternate-exchange': 'amq.fanout' }))
  assert.deepEqual([await route('amq.direct'), await route('')], [[queue], []])
  await topology.policies.delete('/', 'p')
  assert.deepEqual(await route('amq.direct'), [])
})
