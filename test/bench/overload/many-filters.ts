// SPDX-License-Identifier: Apache-2.0
// One client with a filter for each of thousands of topics, as home automation has: how long it waits for its retained messages, and for
// what it missed while it was offline. The client is MQTT.js with a persistent session. It sends a SUBSCRIBE for each filter, and waits for
// no answer in between.
//
//   node dist/test/bench/overload/many-filters.js --port 1883 [--subscriber-port PORT] [--filters 12000] [--wildcards]
//
// The broker must be running, and is left with the retained messages.
import { randomUUID } from 'node:crypto'
import { parseArgs } from 'node:util'
import { connect, connectAsync, type IClientOptions, type MqttClient } from 'mqtt'

/** Messages that are published before their acknowledgements are waited for. */
const WINDOW = 20

const { values } = parseArgs({
  options: {
    port: { type: 'string', default: '1883' },
    'subscriber-port': { type: 'string' },
    filters: { type: 'string', default: '12000' },
    wildcards: { type: 'boolean', default: false },
  },
})
const run = randomUUID().slice(0, 8)
const topics = Array.from({ length: Number(values.filters) }, (_, at) => `many/${run}/${at}`)
const publisher = await connectAsync({ host: '127.0.0.1', port: Number(values.port), reconnectPeriod: 0 })
const subscriber: IClientOptions = {
  host: '127.0.0.1',
  port: Number(values['subscriber-port'] ?? values.port),
  clientId: `many-${run}`,
  clean: false,
  reconnectPeriod: 0,
}

async function publishToAll(payload: string, retain: boolean): Promise<void> {
  for (let from = 0; from < topics.length; from += WINDOW)
    await Promise.all(topics.slice(from, from + WINDOW).map((topic) => publisher.publishAsync(topic, payload, { qos: 1, retain })))
}

/** Connects, and leaves when the payload has come from every topic. Resolves with the seconds until then. */
async function secondsUntilAll(payload: string, connected: (client: MqttClient) => void): Promise<string> {
  const beganMs = performance.now()
  const client = connect(subscriber)
  const missing = new Set(topics)
  await new Promise<void>((resolve, reject) => {
    client.on('connect', () => connected(client))
    client.on('close', () => reject(new Error(`the connection was closed while ${missing.size} messages were missing`)))
    client.on('message', (topic, bytes) => {
      if (bytes.toString() === payload && missing.delete(topic) && missing.size === 0) resolve()
    })
  })
  const seconds = (performance.now() - beganMs) / 1000
  await client.endAsync()
  return seconds.toFixed(1)
}

await publishToAll('retained', true)
const subscribeToAll = (client: MqttClient): void => {
  for (const topic of topics) client.subscribe(values.wildcards ? `${topic}/#` : topic, { qos: 1 })
}
console.log(`subscribed, and has all retained messages: ${await secondsUntilAll('retained', subscribeToAll)} s`)
await publishToAll('missed', false)
console.log(`is back, and has all that it missed: ${await secondsUntilAll('missed', () => {})} s`)
await (await connectAsync({ ...subscriber, clean: true })).endAsync()
await publisher.endAsync()
