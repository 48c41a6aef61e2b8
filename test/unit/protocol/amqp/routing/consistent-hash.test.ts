// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { integerField, stringField } from '../../../../../src/protocol/amqp/codec/field-table.ts'
import { encodeProperties } from '../../../../../src/protocol/amqp/codec/properties.ts'
import { bindingOf, messageTo, queueNamed, topologyNodes } from '../topology/topology-nodes.ts'

const KEYS = Array.from({ length: 4000 }, (_, at) => `customer-${at}`)

async function hashExchange(weights: Record<string, string>, table: Record<string, string> = {}) {
  const { topology, router } = await topologyNodes()
  const args = new Map(Object.entries(table).map(([name, value]) => [name, stringField(value)]))
  const declaration = { vhost: '/', name: 'x', type: 'x-consistent-hash', isDurable: true, isAutoDelete: false, isInternal: false }
  await topology.declareExchange({ ...declaration, arguments: args })
  const bind = async (queue: string, weight: string) => {
    await topology.declareQueue(queueNamed(queue), 1)
    await topology.bind(bindingOf('x', queue, weight), 1)
  }
  for (const [queue, weight] of Object.entries(weights)) await bind(queue, weight)
  const queueOf = (key: string, properties = {}) =>
    router
      .route('/', { ...messageTo('x', key), properties: encodeProperties(properties) })
      .map((target) => (target.kind === 'queue' ? target.name : target.kind))
      .join()
  return { topology, bind, queueOf, places: () => KEYS.map((key) => queueOf(key)) }
}

test('each key reaches one queue, in proportion to the weights and whatever the order of the bindings', async () => {
  const places = (await hashExchange({ a: '1', b: '1', c: '2' })).places()
  const percent = (queue: string) => Math.round((20 * places.filter((place) => place === queue).length) / KEYS.length) * 5
  assert.deepEqual(['a', 'b', 'c'].map(percent), [25, 25, 50])
  assert.deepEqual((await hashExchange({ c: '2', b: '1', a: '1' })).places(), places)
})

test('adding or removing a queue moves only its own keys, and a second binding moves none', async () => {
  const { topology, bind, places } = await hashExchange({ a: '1', b: '1', c: '1' })
  const before = places()
  await bind('a', '50')
  assert.deepEqual(places(), before)
  await bind('d', '1')
  const grown = places()
  assert.deepEqual(new Set(grown.filter((place, at) => place !== before[at])), new Set(['d']))
  await topology.deleteQueue('/', 'b', {}, 1)
  assert.deepEqual(new Set(places().flatMap((place, at) => (place === grown[at] ? [] : grown[at]))), new Set(['b']))
})

test('hash-header and hash-property replace the routing key', async () => {
  const cases = [
    [{ 'hash-header': 'größe' }, (at: number) => ({ headers: new Map([['größe', integerField(at)]]) })],
    [{ 'hash-property': 'message_id' }, (at: number) => ({ messageId: `m${at}` })],
    [{ 'hash-property': 'correlation_id' }, (at: number) => ({ correlationId: `c${at}` })],
    [{ 'hash-property': 'timestamp' }, (at: number) => ({ timestamp: BigInt(at) })],
  ] as const
  for (const [table, propertiesOf] of cases) {
    const { queueOf } = await hashExchange({ a: '1', b: '1', c: '1' }, table)
    const some = KEYS.slice(0, 50)
    assert.deepEqual(new Set(some.map((_, at) => queueOf('same', propertiesOf(at)))), new Set(['a', 'b', 'c']))
    assert.equal(new Set(some.map((key) => queueOf(key, propertiesOf(7)))).size, 1)
    assert.match([...new Set(some.map((key) => queueOf(key)))].join(), /^[abc]$/)
  }
})
