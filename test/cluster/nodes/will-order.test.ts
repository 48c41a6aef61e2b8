// SPDX-License-Identifier: Apache-2.0
// A device's will message arrives before what it publishes after reconnecting to another node.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Client } from '../../conformance/harness/client.ts'
import type { ConnectFields } from '../../conformance/harness/wire.ts'
import { MetaCluster } from '../meta-cluster.ts'

const DEVICES = 40
const CONFIG = '[[topic]]\nfilter = "memory/#"\nstorage = "memory"\n'

test('every subscriber gets "offline" once, and then "online"', async (context) => {
  const cluster = await MetaCluster.start(context, { settings: ['roles=meta,broker,engine'], config: CONFIG })
  const connect = async (turn: number, fields: ConnectFields): Promise<Client> => {
    const client = await Client.open(cluster.process((turn % 3) + 1).port)
    assert.equal((await client.connect(fields)).reasonCode, 0)
    return client
  }
  for (const [name, qos] of [
    ['unstored', 0],
    ['stored', 1],
    ['memory', 0],
  ] as const)
    await context.test(name, async () => {
      const readers = await Promise.all([0, 1, 2].map((turn) => connect(turn, { clientId: `${name}-reader-${turn}` })))
      for (const reader of readers) await reader.subscribe(`${name}/#`)
      for (let turn = 0; turn < DEVICES; turn++) {
        const topic = `${name}/${turn}`
        const first = await connect(turn, { clientId: topic, will: { topic, payload: 'offline', qos } })
        if (turn % 2 === 1) first.destroy()
        const second = await connect(turn + 1, { clientId: topic })
        await second.publish(topic, 'online')
        for (const reader of readers) {
          const messages = [await reader.receive(), await reader.receive()]
          assert.deepEqual(
            messages.map((message) => `${message.topic} ${message.payload}`),
            [`${topic} offline`, `${topic} online`],
          )
        }
        for (const client of [first, second]) client.destroy()
      }
    })
})
