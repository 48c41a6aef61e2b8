// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MQTT_SINK } from '../../../src/connector/sink/mqtt/mqtt-sink.ts'
import { Mosquitto, withoutMosquitto } from '../bridging/mosquitto.ts'
import { temporaryDirectory } from '../server-process.ts'
import { openSink, recordAt, writeWithRetry } from './open-sink.ts'

test('a message that is too large for the remote broker is refused, and the next one is accepted', {
  skip: withoutMosquitto,
}, async (context) => {
  const broker = await Mosquitto.start(temporaryDirectory(context), ['message_size_limit 200'])
  context.after(() => broker.stop())
  const sink = await openSink(context, MQTT_SINK, { url: `mqtt://127.0.0.1:${broker.port}` })
  assert.deepEqual(await sink.reach?.(), { kind: 'done' })
  const records = [recordAt(1), recordAt(2, 'x'.repeat(300)), recordAt(3)]
  assert.deepEqual(await sink.write([records[0]!]), { kind: 'done', refused: [] })
  const outcome = await writeWithRetry(sink, records)
  assert.deepEqual(outcome.kind === 'done' && outcome.refused?.map(({ index }) => index), [1], JSON.stringify(outcome))
  assert.deepEqual(await sink.write([records[2]!]), { kind: 'done', refused: [] })
})

test('a refusal is not attributed to other in-flight messages', { skip: withoutMosquitto }, async (context) => {
  const broker = await Mosquitto.start(temporaryDirectory(context), ['message_size_limit 200'])
  context.after(() => broker.stop())
  const sink = await openSink(context, MQTT_SINK, { url: `mqtt://127.0.0.1:${broker.port}` })
  const batches = [0, 100, 200, 300].map((from) =>
    Array.from({ length: 100 }, (_, at) => (at === 50 && from < 300 ? recordAt(from + at, 'x'.repeat(300)) : recordAt(from + at))),
  )
  const refused = await Promise.all(
    batches.map(async (batch) => {
      const found: number[] = []
      for (let at = 0; at < batch.length; ) {
        const outcome = await sink.write(batch.slice(at))
        assert.ok(outcome.kind === 'done' || outcome.kind === 'retry', JSON.stringify(outcome))
        const { refused = [] } = (outcome.kind === 'done' ? outcome : outcome.taken) ?? {}
        found.push(...refused.map(({ index }) => at + index))
        at = outcome.kind === 'done' ? batch.length : at + (outcome.taken?.count ?? 0)
      }
      return found
    }),
  )
  assert.deepEqual(refused, [[50], [50], [50], []])
})
