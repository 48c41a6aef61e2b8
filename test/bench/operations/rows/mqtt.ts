// SPDX-License-Identifier: Apache-2.0
// MQTT: every packet that a client sends, beside Mosquitto.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once as onceEvent } from 'node:events'
import { createWebSocketStream, WebSocket } from 'ws'
import { Counter } from '../clients/counter.ts'
import { type Burst, bulk, burstsOf, Device, type Message, PERSISTENT, publish, spread } from '../clients/mqtt.ts'
import { counting, once, type Prepare, type Round, type Run, row, type Suite, times, unique } from '../operation.ts'
import { mosquitto } from '../peers.ts'
import type { Robustmq } from '../robustmq.ts'

/** Sends the bursts to one subscriber of `filter`, which receives `count` messages. */
export async function relay(run: Run, filter: string, bursts: readonly Burst[], count: number, qos: 0 | 1 | 2 = 1): Promise<Round> {
  const [publisher, subscriber] = [await Device.connect(run), await Device.subscriber(run, filter, qos)]
  return counting(count, () => Promise.all([publisher.publish(bursts), subscriber.received.take(count)]))
}

const plainRelay: Prepare = (run) => relay(run, 'plain/#', bulk('plain', run.size), run.size)

/** One burst of messages that differ from the default by `fields`. */
const burstRelay =
  (fields: Partial<Message>): Prepare =>
  (run) => {
    const root = unique('burst')
    const messages = spread(root, run.size).map((message) => ({ ...message, ...fields }))
    return relay(run, `${root}/#`, burstsOf(messages), run.size, fields.qos)
  }

const SCHEMA = JSON.stringify({
  type: 'object',
  required: ['sensor', 'celsius'],
  properties: {
    sensor: { type: 'string', pattern: '^pump-\\d+$' },
    celsius: { type: 'number', minimum: -40 },
    flow: { type: 'integer' },
    hall: { enum: ['east', 'west'] },
    on: { type: 'boolean' },
    time: { type: 'string', format: 'date-time' },
  },
})

const PROPERTIES = {
  messageExpiryInterval: 600,
  contentType: 'application/json',
  responseTopic: 'replies/1',
  correlationData: Buffer.from('call-1'),
  userProperties: { trace: '4bf92f3577b34da6', hall: 'east' },
}

export const MQTT_MESSAGES: Suite = {
  name: 'mqtt-messages',
  peer: mosquitto(),
  rows: [
    row('qos0', 'message', [10, 'per write'], burstRelay({ qos: 0 })),
    row('qos1', 'message', [10, 'in flight'], burstRelay({ qos: 1 })),
    row('qos2', 'message', [2, 'in flight'], burstRelay({ qos: 2 })),
    row('properties', 'message', [10, 'in flight'], burstRelay({ properties: PROPERTIES })),
    row('topic-alias', 'message', [10, 'in flight'], (run) => {
      const messages = times(run.size, (at) => ({ topic: at === 0 ? 'aliased' : '', properties: { topicAlias: 1 } }))
      return relay(run, 'aliased', burstsOf(messages), run.size)
    }),
    row('large-payload', 'KiB', [26, 'KiB'], async (run) => {
      const messages = times(4, () => ({ topic: 'photo', payload: randomBytes(run.size * 1024) }))
      return counting(4 * run.size, await relay(run, 'photo', burstsOf(messages), 4))
    }),
    row('websocket', 'message', [10, 'clients'], async (run) => {
      const received = new Counter()
      const connect = async (index: number) => {
        const socket = new WebSocket(`ws://127.0.0.1:${run.server.port('ws')}/mqtt`, 'mqtt')
        await onceEvent(socket, 'open')
        const device = await Device.subscriber(run, `browser/${index}`, 0, { stream: createWebSocketStream(socket), received })
        return { device, bursts: burstsOf([{ topic: `browser/${index}`, qos: 0 }]) }
      }
      const clients = await Promise.all(times(run.size, connect))
      return counting(run.size, () =>
        Promise.all([...clients.map(({ device, bursts }) => device.publish(bursts)), received.take(run.size)]),
      )
    }),
    ...(['fan-out', 'shared'] as const).map((name) =>
      row(name, 'delivery', [3, 'subscribers'], async (run) => {
        const [root, received] = [unique('work'), new Counter()]
        await Promise.all(
          times(run.size, () => Device.subscriber(run, `${name === 'shared' ? '$share/pool/' : ''}${root}/#`, 1, { received })),
        )
        const [publisher, bursts, count] = [await Device.connect(run), bulk(root, 100), name === 'shared' ? 100 : 100 * run.size]
        return counting(count, () => Promise.all([publisher.publish(bursts), received.take(count)]))
      }),
    ),
    row('offline-drain', 'message', [3000, 'messages'], async (run) => {
      const session = { ...PERSISTENT, clientId: unique('offline'), node: 1 }
      await (await Device.subscriber(run, `${session.clientId}/#`, 1, session)).disconnect()
      const round = counting(run.size, async () => {
        const device = await Device.connect(run, session)
        await device.received.take(run.size)
        await device.disconnect()
      })
      return { before: () => publish(run, bulk(session.clientId, run.size)), round }
    }),
    row<Robustmq>(
      'schema',
      'message',
      [2000, 'messages'],
      async (run) => {
        await run.server.fixture('schema', async () => {
          await run.server.api('POST', '/schemas/pump', { type: 'json', schema: SCHEMA })
          await run.server.api('PUT', '/topic-settings/checked', { settings: { filter: 'checked/#', schema: 'pump' } })
        })
        await assert.rejects(publish(run, [{ topic: 'checked/0', payload: '{}' }]))
        return await relay(run, 'checked/#', bulk('checked', run.size), run.size)
      },
      { baseline: { name: 'no schema', prepare: plainRelay } },
    ),
    row('delayed', 'message', [1000, 'messages'], (run) => relay(run, 'timer/#', bulk('$delayed/1/timer', run.size), run.size), {
      baseline: { name: 'no delay', prepare: plainRelay },
    }),
  ],
}

/** Connected clients with one subscription each. */
const bystanders = ({ server, size }: Run): Promise<void> =>
  server.populate('clients', size, (index) => Device.subscriber({ server, size, scope: server.scope }, `idle/${index}/+`))

const subscribeCycle =
  (options: typeof PERSISTENT | undefined): Prepare =>
  async (run) => {
    const [device, root] = [await Device.connect(run, options), unique('own')]
    await device.subscribe(times(run.size, (at) => `${root}/${at}/+`))
    return once(async () => {
      const filter = `${root}/${unique('new')}/+`
      await device.subscribe([filter])
      await device.unsubscribe(filter)
    })
  }

export const MQTT_SESSIONS: Suite = {
  name: 'mqtt-sessions',
  peer: mosquitto(),
  rows: [
    row('ping', 'ping', [100, 'clients'], async (run) => {
      await bystanders(run)
      const { raw } = await Device.connect(run)
      return once(async () => assert.deepEqual([await raw.drain(), raw.closed], [[], false]))
    }),
    row('connect', 'connection', [100, 'clients'], async (run) => {
      await bystanders(run)
      return once(async () => (await Device.connect(run)).disconnect())
    }),
    row('will', 'connection', [100, 'clients'], async (run) => {
      await bystanders(run)
      const will = { topic: unique('gone'), payload: Buffer.from('offline'), qos: 1 } as const
      const { received } = await Device.subscriber(run, will.topic)
      return once(() => Device.connect(run, { will }).then(({ raw }) => Promise.all([raw.destroy(), received.take(1)])))
    }),
    row('takeover', 'connection', [100, 'clients'], async (run) => {
      await bystanders(run)
      const session = { ...PERSISTENT, clientId: unique('twin') }
      let [node, owner] = [0, await Device.connect(run, session)]
      return once(async () => {
        const [successor] = await Promise.all([Device.connect(run, { ...session, node: ++node }), owner.raw.untilClosed()])
        assert.ok(successor.isResumed)
        owner = successor
      })
    }),
    row('resume', 'connection', [10, 'subscriptions'], async (run) => {
      const session = { ...PERSISTENT, clientId: unique('sleeper') }
      const first = await Device.connect(run, session)
      await first.subscribe(times(run.size, (at) => `${session.clientId}/${at}/+`))
      await first.disconnect()
      return once(async () => {
        const device = await Device.connect(run, session)
        assert.ok(device.isResumed)
        await device.disconnect()
      })
    }),
    row('subscribe', 'cycle', [100, 'subscriptions'], subscribeCycle(undefined)),
    row('subscribe-persistent', 'cycle', [100, 'subscriptions'], subscribeCycle(PERSISTENT)),
    row('subscribe-many', 'filter', [100, 'filters'], async (run) => {
      const filters = times(run.size, (at) => `many/${at}/+`)
      return counting(run.size, async () => {
        const device = await Device.connect(run)
        await device.subscribe(filters)
        await device.disconnect()
      })
    }),
  ],
}

const retain = (run: Run, topicOf: (index: number) => string): Promise<void> =>
  publish(
    run,
    run.server.lacking(topicOf(0), run.size).map((index) => ({ topic: topicOf(index), retain: true })),
  )

/** Searches retained topics for the one that matches. */
const lookup = (name: string, topicOf: (index: number) => string, match: string, filterOf: () => string) =>
  row(name, 'search', [1000, 'retained topics'], async (run) => {
    await retain(run, topicOf)
    await publish(run, [{ topic: match, retain: true }])
    const device = await Device.connect(run, { node: 1 })
    return once(async () => {
      const filter = filterOf()
      await Promise.all([device.subscribe([filter], 0), device.received.take(1)])
      await device.unsubscribe(filter)
    })
  })

const truck = (index: number): string => `trucks/${index}/position`
const LEVELS = [...'abcdefghijklmn']
let shapeCount = 0

/** Each filter has its wildcards in other positions than all earlier ones. */
function newShape(): string {
  const shape = shapeCount++
  return `deep/+/${LEVELS.map((level, at) => ((shape >> at) & 1 ? '+' : level)).join('/')}/fault`
}

export const MQTT_RETAINED: Suite = {
  name: 'mqtt-retained',
  peer: mosquitto(),
  rows: [
    row('retain', 'message', [1000, 'retained topics'], async (run) => {
      await retain(run, truck)
      const stored = spread('lamps', 100).map((message) => ({ ...message, retain: true }))
      return await relay(run, 'lamps/#', burstsOf([...stored, ...stored.map((message) => ({ ...message, payload: '' }))], 100), 200)
    }),
    row('retained-subscribe', 'message', [1000, 'retained topics'], async (run) => {
      await retain(run, (index) => `all/${index}/position`)
      return counting(run.size, async () => {
        const device = await Device.subscriber(run, 'all/#', 0)
        await device.received.take(run.size)
        await device.disconnect()
      })
    }),
    lookup('retained-exact', truck, 'trucks/5/fuel', () => 'trucks/5/fuel'),
    lookup('retained-wildcard', truck, 'trucks/5/fault', () => 'trucks/+/fault'),
    lookup(
      'retained-plus-first',
      (index) => `depot${index}/gate/state`,
      'depot5/gate/jam',
      () => '+/gate/jam',
    ),
    lookup('retained-plus-last', truck, 'trucks/count', () => 'trucks/+'),
    lookup('retained-plus-twice', truck, 'trucks/5/fire', () => '+/+/fire'),
    lookup('retained-plus-hash', truck, 'trucks/5/door/rear', () => 'trucks/+/door/#'),
    lookup('retained-new-shape', (index) => `deep/${index}/${LEVELS.join('/')}/state`, `deep/5/${LEVELS.join('/')}/fault`, newShape),
  ],
}
