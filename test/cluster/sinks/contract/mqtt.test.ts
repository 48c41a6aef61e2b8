// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { test } from 'node:test'
import { connectAsync } from 'mqtt'
import { MQTT_SINK } from '../../../../src/connector/sink/mqtt/mqtt-sink.ts'
import { Mosquitto, withoutMosquitto } from '../../bridging/mosquitto.ts'
import { Authority } from '../../certificates.ts'
import { freePort, temporaryDirectory } from '../../server-process.ts'
import { openSink, recordAt, writeWithRetry } from '../open-sink.ts'
import type { DestinationOptions } from './adapter.ts'
import { subscribeMqtt } from './message-clients.ts'
import { sinkContract } from './sink-contract.ts'

test('the MQTT sink keeps the contract', { skip: withoutMosquitto }, async (context) => {
  const directory = temporaryDirectory(context)
  const authority = new Authority(directory)
  const { cert, key } = authority.issue('server')
  const tlsPort = await freePort()
  writeFileSync(`${directory}/acl`, 'topic deny +/denied\ntopic readwrite #\n')
  const broker = await Mosquitto.start(directory, [
    // With an unlimited queue, Mosquitto 2.0.11 disconnects after a denied message.
    'max_queued_messages 1000',
    `acl_file ${directory}/acl`,
    `listener ${tlsPort} 127.0.0.1`,
    `certfile ${cert}`,
    `keyfile ${key}`,
  ])
  context.after(() => broker.stop())
  const url = `mqtt://127.0.0.1:${broker.port}`
  const destination = async ({ name, port }: DestinationOptions, settings = {}) => {
    const client = await connectAsync(url, { reconnectPeriod: 0 })
    const payloads: Buffer[] = []
    client.on('error', () => undefined).on('message', (_topic, payload) => payloads.push(payload))
    await client.subscribeAsync(`${name}/#`, { qos: 1 })
    return { settings: { url: `mqtt://127.0.0.1:${port}`, topic: name, payload: '${payload}', ...settings }, read: async () => payloads }
  }

  await sinkContract(context, {
    type: MQTT_SINK,
    port: broker.port,
    destination,
    messages: async ({ name }) => ({ settings: { url }, read: await subscribeMqtt(context, broker.port, `${name}/#`) }),
    expected: ({ bytes }) => bytes,
    deduplicates: false,
    shortTimeout: { timeout: '1s' },
    columns: {
      destination: (options) => destination(options, { payload: '${payload.v.n}' }),
      cases: {
        payload: [
          ['{"n":9007199254740993}', Buffer.from('9007199254740993')],
          ['{"n":null}', Buffer.from('null')],
          ['{}', /is missing/],
        ],
      },
    },
    poison: async (options) => ({
      ...(await destination(options, { topic: `${options.name}/\${payload.v}` })),
      payload: '{"v":"denied"}',
      reason: /not authorized/i,
    }),
    throttled: { omitted: 'Mosquitto has no publish quota' },
  })

  await context.test('a user who may publish nothing loses nothing', async (at) => {
    const sink = await openSink(at, MQTT_SINK, { url, topic: 'all/denied' })
    assert.equal((await sink.write([recordAt(1), recordAt(2)])).kind, 'suspect')
  })

  await context.test('a private certificate authority is trusted only with `ca`', async (at) => {
    for (const [ca, kind] of [
      [undefined, 'blocked'],
      [readFileSync(authority.cert, 'utf8'), 'done'],
    ]) {
      const sink = await openSink(at, MQTT_SINK, { url: `mqtts://127.0.0.1:${tlsPort}`, ca })
      assert.equal((await writeWithRetry(sink, [recordAt(1)])).kind, kind)
    }
  })
})
