// SPDX-License-Identifier: Apache-2.0
// A schema that cannot be used, and messages whose publisher cannot be told of a refusal, against every entry point.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eventually, until } from '../eventually.ts'
import { assertReceives, newCell, publishAs, watch } from './cell.ts'
import { DRIVERS, MQTT } from './drivers.ts'
import { HTTP, INDIRECT, startSource } from './entry-points.ts'
import { MatrixNode, ROOT } from './matrix-node.ts'

const NUMBERS = { type: 'json', schema: '{"type":"number"}' }
const MISSING = { topic: [{ filter: '+', schema: 'late' }] }
/** The test's transactional producer retries by itself, so it shows no refusal. */
const ENTRY_POINTS = [...DRIVERS, ...HTTP, ...INDIRECT].filter(({ name }) => name !== 'Kafka transaction')
/** Their publishers have no answer to wait for, so the broker holds the message. */
const HELD = ['MQTT will message', 'AMQP dead-letter exchange']

test('while its schema is missing, a topic refuses or holds every message, and accepts it once the schema exists', async (context) => {
  const node = await MatrixNode.start(context, MISSING)
  const flows = await Promise.all(
    ENTRY_POINTS.map(async (entry) => {
      const cell = await newCell(node, entry)
      const watcher = await watch(cell)
      const [{ status }] = await Promise.allSettled([publishAs(cell, ROOT, '1')])
      return { cell, watcher, isHeld: status === 'fulfilled' }
    }),
  )
  assert.deepEqual(
    flows.flatMap(({ cell, isHeld }) => (isHeld ? cell.entry.name : [])),
    HELD,
  )
  const sourced = await newCell(node, MQTT)
  const sourceWatcher = await watch(sourced)
  const forwarded = (await startSource(node, 'source')).publish(sourced.topic, '1')
  await node.api.until('source', (connector) => JSON.stringify(connector).includes("the schema 'late' of the topic cannot be used"))
  assert.deepEqual(
    [...flows.map(({ watcher }) => watcher), sourceWatcher].flatMap(({ values }) => values),
    [],
  )

  await node.api.ask('POST', '/schemas/late', NUMBERS)
  await forwarded
  await assertReceives(sourceWatcher, '1')
  await Promise.all(flows.map(({ cell, isHeld }) => isHeld || eventually(() => publishAs(cell, ROOT, '1'))))
  for (const { cell, watcher } of flows) await context.test(cell.entry.name, () => assertReceives(watcher, '1'))
})

test('delayed and will messages outlast a missing schema, and become dead letters if it refuses them', async (context) => {
  const node = await MatrixNode.start(context)
  const reader = await MQTT.connect(node, ROOT)
  const letters = await (await MQTT.connect(node, ROOT)).subscribe('$dlq/schema/late')
  const { values } = await reader.subscribe('#')
  const will = await MQTT.connect(node, ROOT, { will: { topic: 'will', payload: Buffer.from('0'), qos: 0 } })
  const invalidWill = await MQTT.connect(node, ROOT, { will: { topic: 'will', payload: Buffer.from('bad will'), qos: 1 } })
  const publisher = await MQTT.connect(node, ROOT)
  publisher.raw.send({ cmd: 'publish', topic: '$delayed/5/delayed', payload: '1', qos: 0, dup: false, retain: false })
  await publisher.publish('$delayed/5/delayed', '2')
  await publisher.publish('$delayed/5/delayed', 'bad delayed')
  await publisher.publish('$delayed/5/other/topic', 'unrelated')
  await node.reload(MISSING)
  for (const { raw } of [will, invalidWill]) raw.send({ cmd: 'disconnect', reasonCode: 4 })
  await assertReceives(reader.reader, 'unrelated')

  await node.api.ask('POST', '/schemas/late', NUMBERS)
  await (await startSource(node, 'source')).publish('sourced', 'bad source')
  await until(() => values.length >= 4 && letters.values.length >= 3, { what: () => `${values} and ${letters.values}`, timeoutMs: 60_000 })
  assert.deepEqual(values.toSorted(), ['0', '1', '2', 'unrelated'])
  assert.deepEqual(letters.values.toSorted(), ['bad delayed', 'bad source', 'bad will'])
})
