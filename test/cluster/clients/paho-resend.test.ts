// SPDX-License-Identifier: Apache-2.0
// paho-mqtt 1.6.1 for Python forgets that it has sent PUBREL if its first attempt to reconnect fails, and publishes the message again. The
// packet id is free by then, so a broker must deliver a second message [MQTT-4.3.3-12]. A proxy records this against Mosquitto too.
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { type AddressInfo, connect, createServer } from 'node:net'
import { test } from 'node:test'
import { generate, parser } from 'mqtt-packet'
import { payloadsOn, startRemote, subscriber } from '../bridging/bridge-fixture.ts'
import { withoutMosquitto } from '../bridging/mosquitto.ts'
import { until } from '../eventually.ts'
import type { TestScope } from '../server-process.ts'
import { publishAll, startNode } from '../transform/transform-fixture.ts'

const PYTHON = '/usr/bin/python3'
const skip =
  withoutMosquitto || (spawnSync(PYTHON, ['-c', 'import paho.mqtt']).status !== 0 && 'it needs the Debian package python3-paho-mqtt')

const PUBLISHER = `
import sys, threading, paho.mqtt.client as mqtt
client, connected = mqtt.Client(client_id=sys.argv[2], clean_session=False), threading.Event()
client.on_connect = lambda *_: connected.set()
client.reconnect_delay_set(0.05, 0.05)
client.connect('127.0.0.1', int(sys.argv[1]))
client.loop_start()
connected.wait()
client.publish(sys.argv[2], 'once', qos=2).wait_for_publish()
`

/** Cuts the connection in place of the first PUBCOMP, and fails the next `failures` connections. Resolves with the packet trace. */
async function publishThroughProxy(context: TestScope, port: number, topic: string, failures: number): Promise<string> {
  const trace: string[] = []
  let connections = 0
  const proxy = createServer((client) => {
    const attempt = connections++
    if (attempt > 0 && attempt <= failures) {
      trace.push('(failed)')
      client.destroy()
      return
    }
    const broker = connect(port, '127.0.0.1')
    for (const [from, to] of [
      [client, broker],
      [broker, client],
    ] as const) {
      const packets = parser().on('packet', (packet) => {
        const isCut = attempt === 0 && packet.cmd === 'pubcomp'
        if (packet.messageId !== undefined)
          trace.push(isCut ? '(cut)' : `${packet.cmd}:${packet.messageId}${'dup' in packet && packet.dup ? ':dup' : ''}`)
        if (isCut) to.destroy()
        else to.write(generate(packet))
      })
      from.on('data', (bytes: Buffer) => packets.parse(bytes))
      for (const event of ['error', 'close']) from.on(event, () => to.destroy())
    }
  }).listen(0, '127.0.0.1')
  context.after(() => void proxy.close())
  await once(proxy, 'listening')
  const publisher = spawn(PYTHON, ['-c', PUBLISHER, String((proxy.address() as AddressInfo).port), topic], { timeout: 60_000 })
  assert.deepEqual(await once(publisher, 'exit'), [0, null], trace.join(' '))
  return trace.join(' ')
}

const BROKERS = { RobustMQ: async (context: TestScope) => (await startNode(context)).node, Mosquitto: startRemote }

for (const [name, start] of Object.entries(BROKERS))
  test(`${name} delivers a QoS 2 message twice only if paho publishes it again after its PUBREL`, { skip }, async (context) => {
    const { port } = await start(context)
    const reader = await subscriber(context, port)
    const run = async (topic: string, failures: number) => {
      const trace = await publishThroughProxy(context, port, topic, failures)
      await publishAll(port, [[topic, 'end', { qos: 2 }]])
      await until(() => payloadsOn(reader, topic).includes('end'))
      return [trace, payloadsOn(reader, topic).length - 1]
    }

    assert.deepEqual(await run('a', 0), ['publish:1 pubrec:1 pubrel:1 (cut) pubrel:1 pubcomp:1', 1])
    assert.deepEqual(await run('b', 1), ['publish:1 pubrec:1 pubrel:1 (cut) (failed) publish:1 pubrec:1 pubrel:1 pubcomp:1', 2])
  })
