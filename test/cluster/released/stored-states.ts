// SPDX-License-Identifier: Apache-2.0
// The MQTT state that an earlier release stores and the current one must read.

import assert from 'node:assert/strict'
import { RESTORED_PACKET_ID_MAX } from '../../../src/protocol/mqtt/window/packet-id-sweep.ts'
import { Client } from '../../conformance/harness/client.ts'
import { type Publish, propertyOf } from '../../conformance/harness/decode.ts'
import { type ConnectFields, encodeAck, encodePublish, OPTION, type Properties } from '../../conformance/harness/wire.ts'

/** `Target` is the port of the state's protocol, unless the state needs the whole node. */
export interface StoredState<Target = number> {
  /** A short description of the state that must survive. */
  readonly what: string
  /** Stays in a `rocksdb` log, so it is written after the test has seen archiving empty those logs. */
  readonly isNeverArchived?: boolean
  write(target: Target): Promise<void>
  read(target: Target): Promise<void>
}

const STORAGES = ['segment', 'rocksdb', 'memory']
const MODELS = ['shared', 'independent']
/** The storage variants. Each topic is prefixed with the name of its variant. */
const STORAGE_VARIANTS: readonly string[] = STORAGES.flatMap((storage) => MODELS.map((model) => `${storage}/${model}`))
/** Logs in memory end with the process. Retained messages and subscriptions of such topics do not. */
const isPersistent = ({ topic }: Pick<Publish, 'topic'>): boolean => !topic.startsWith('memory/')
const PERSISTENT: readonly string[] = STORAGE_VARIANTS.filter((place) => isPersistent({ topic: place }))

/** The topic tables that configure each storage variant. `ofPersistent` has extra keys for the on-disk ones. */
export const topicTables = (ofPersistent = ''): string =>
  STORAGES.flatMap((storage) =>
    MODELS.map((model) => {
      const table = `\n[[topic]]\nfilter = "${storage}/${model}/#"\nstorage = "${storage}"\nmodel = "${model}"\n`
      return storage === 'memory' ? table : table + ofPersistent
    }),
  ).join('')

/** The states in write order. Those with timers come last. */
export function storedStates(origin: 'reopened' | 'restored' = 'reopened'): readonly StoredState[] {
  const resume = origin === 'restored' ? restoredSession : sameSession
  return [
    backlog(resume),
    inFlightToSubscriber(resume),
    inFlightFromPublisher(resume),
    subscriptionOptions(),
    retainedMessages(),
    sharedGroup(),
    delayedMessages(resume),
    delayedWills(resume),
  ]
}

// ---- clients

const PERSISTENT_SESSION: ConnectFields = { cleanStart: false, properties: [['sessionExpiry', 3600]] }

async function newSession(port: number, clientId: string, filter: string, options = 2, properties?: Properties): Promise<Client> {
  const client = await Client.open(port)
  assert.equal((await client.connect({ ...PERSISTENT_SESSION, clientId })).sessionPresent, false)
  await client.subscribe([{ filter, options }], 0, properties)
  return client
}

async function sameSession(port: number, clientId: string): Promise<Client> {
  const client = await Client.open(port)
  assert.equal((await client.connect({ ...PERSISTENT_SESSION, clientId })).sessionPresent, true, `the session of ${clientId}`)
  return client
}

/** The first connection of a restored QoS 2 subscriber starts with a PUBREL for each free packet id, which the client must answer. */
async function restoredSession(port: number, clientId: string): Promise<Client> {
  const client = await sameSession(port, clientId)
  for (let last = 0; last < RESTORED_PACKET_ID_MAX; ) {
    const { packetId } = await client.next('pubrel')
    assert.ok(packetId > last, `PUBREL ${packetId} after ${last}`)
    client.send(encodeAck('pubcomp', packetId))
    last = packetId
  }
  return client
}

/** Resumes a session that has a QoS 2 subscription. */
type Resume = typeof sameSession

async function transientClient(port: number): Promise<Client> {
  const client = await Client.open(port)
  await client.connect({})
  return client
}

/** Publishes concurrently, with one publisher per storage variant. */
async function publishToEach(port: number, publish: (client: Client, place: string) => Promise<void>): Promise<void> {
  const toOne = async (place: string): Promise<void> => {
    const client = await transientClient(port)
    await publish(client, place)
    await client.disconnect()
  }
  await Promise.all(STORAGE_VARIANTS.map(toOne))
}

/** Receives messages until every topic has delivered the payload. */
async function receiveUntilEach(client: Client, topics: readonly string[], payload: string): Promise<readonly Publish[]> {
  const missing = new Set(topics)
  const messages: Publish[] = []
  while (missing.size > 0) {
    const message = await client.receive()
    messages.push(message)
    if (message.payload === payload) missing.delete(message.topic)
  }
  return messages
}

const topicsOf = (places: readonly string[], name: string): readonly string[] => places.map((place) => `${place}/${name}`)
const namesOf = (messages: readonly Publish[]): readonly string[] => messages.map(({ topic, payload }) => `${topic} ${payload}`).toSorted()

// ---- states

/** Enough messages to fill several log files. */
export const BACKLOG_COUNT = 40
const BACKLOG_BYTES = 32 * 1024

function backlog(resume: Resume): StoredState {
  const payloadOf = (at: number): string => `${at}.`.padEnd(BACKLOG_BYTES, 'backlog ')
  const properties = (at: number): Properties => [
    ['contentType', 'text/plain'],
    ['userProperty', ['at', String(at)]],
  ]
  return {
    what: 'messages that a session has not read, in order, with their properties',
    async write(port) {
      await (await newSession(port, 'reader', '+/+/backlog')).disconnect()
      await publishToEach(port, async (client, place) => {
        for (let at = 0; at < BACKLOG_COUNT; at++) {
          await client.publish(`${place}/backlog`, payloadOf(at), { qos: 1 + (at % 2), properties: properties(at) })
        }
      })
    },
    async read(port) {
      const client = await resume(port, 'reader')
      await publishToEach(port, async (publisher, place) => {
        await publisher.publish(`${place}/backlog`, 'today', { qos: 1 })
      })
      const messages = await receiveUntilEach(client, topicsOf(STORAGE_VARIANTS, 'backlog'), 'today')
      for (const place of PERSISTENT) {
        const found = messages.filter(({ topic }) => topic === `${place}/backlog`)
        assert.deepEqual(
          found.slice(0, -1).map(({ payload, qos, properties: own }) => ({ payload: payload.slice(0, 9), qos, own: own.map(String) })),
          Array.from({ length: BACKLOG_COUNT }, (_, at) => ({
            payload: payloadOf(at).slice(0, 9),
            qos: 1 + (at % 2),
            own: properties(at).map(String),
          })),
          place,
        )
      }
      await client.disconnect()
    },
  }
}

function inFlightToSubscriber(resume: Resume): StoredState {
  const unacknowledged: string[] = []
  const unfinished: number[] = []
  const idOf = ({ topic, packetId }: Publish): string => `${topic} ${packetId}`
  return {
    what: "only a subscriber's unacknowledged messages, with their packet ids",
    async write(port) {
      const client = await newSession(port, 'busy', '+/+/parcel/#')
      await publishToEach(port, async (publisher, place) => {
        for (const [name, qos] of [
          ['done', 1],
          ['done', 2],
          ['open', 1],
          ['half', 2],
        ] as const) {
          await publisher.publish(`${place}/parcel/${name}`, '', { qos })
        }
      })
      for (let count = 4 * STORAGE_VARIANTS.length; count > 0; count--) {
        const message = await client.take('publish')
        if (message.topic.endsWith('done')) await client.acknowledge(message)
        else if (message.topic.endsWith('half')) {
          client.send(encodeAck('pubrec', message.packetId))
          await client.take('pubrel')
          if (isPersistent(message)) unfinished.push(message.packetId)
        } else if (isPersistent(message)) unacknowledged.push(idOf(message))
      }
      // Acknowledgements are persisted when the connection closes.
      await client.disconnect()
      await sameSession(port, 'busy')
    },
    async read(port) {
      const client = await resume(port, 'busy')
      const again: Publish[] = []
      while (again.length < unacknowledged.length) again.push(await client.take('publish'))
      assert.deepEqual(again.map(idOf).toSorted(), unacknowledged.toSorted())
      assert.ok(again.every(({ dup }) => dup))
      const releases: number[] = []
      while (releases.length < unfinished.length) releases.push((await client.take('pubrel')).packetId)
      assert.deepEqual(releases.toSorted(), unfinished.toSorted())
      assert.deepEqual(await client.drain(), [], 'nothing that was acknowledged comes again')
      await client.disconnect()
    },
  }
}

function inFlightFromPublisher(resume: Resume): StoredState {
  return {
    what: 'a QoS 2 message whose publisher missed the acknowledgement, delivered once',
    async write(port) {
      await (await newSession(port, 'counter', '+/+/once')).disconnect()
      const client = await newSession(port, 'sender', 'none')
      for (const [at, place] of STORAGE_VARIANTS.entries()) {
        client.send(encodePublish(5, { topic: `${place}/once`, qos: 2, packetId: 100 + at }))
        await client.take('pubrec')
      }
    },
    async read(port) {
      const sender = await resume(port, 'sender')
      for (const [at, place] of STORAGE_VARIANTS.entries()) {
        await sender.publish(`${place}/once`, '', { qos: 2, packetId: 100 + at, dup: true })
      }
      const counter = await resume(port, 'counter')
      // Each topic needs its own end marker: logs are not ordered relative to each other, and archived ones are slower.
      const marker = await transientClient(port)
      for (const topic of topicsOf(PERSISTENT, 'once')) await marker.publish(topic, 'end', { qos: 1 })
      const messages = await receiveUntilEach(counter, topicsOf(PERSISTENT, 'once'), 'end')
      const topics = messages
        .filter(({ payload }) => payload !== 'end')
        .filter(isPersistent)
        .map(({ topic }) => topic)
      assert.deepEqual(topics.toSorted(), topicsOf(PERSISTENT, 'once').toSorted())
      for (const client of [sender, counter, marker]) await client.disconnect()
    },
  }
}

function subscriptionOptions(): StoredState {
  const identifier = 7
  return {
    what: 'the options and the identifier of a subscription',
    async write(port) {
      const client = await newSession(port, 'particular', 'options/+', 1 | OPTION.noLocal | OPTION.retainAsPublished, [
        ['subscriptionIdentifier', identifier],
      ])
      await client.disconnect()
    },
    async read(port) {
      const client = await sameSession(port, 'particular')
      await client.publish('options/own', 'own', { qos: 1 })
      const other = await transientClient(port)
      await other.publish('options/other', 'other', { qos: 1, retain: true })
      const message = await client.receive()
      assert.deepEqual([message.payload, message.retain, propertyOf(message, 'subscriptionIdentifier')], ['other', true, identifier])
      await client.disconnect()
      await other.disconnect()
    },
  }
}

function retainedMessages(): StoredState {
  return {
    what: 'retained messages, and none that was removed',
    async write(port) {
      await publishToEach(port, async (client, place) => {
        for (const qos of [0, 1, 2]) await client.publish(`${place}/kept/${qos}`, `kept ${qos}`, { qos, retain: true })
        await client.publish(`${place}/kept/removed`, 'removed', { qos: 1, retain: true })
        await client.publish(`${place}/kept/removed`, '', { qos: 1, retain: true })
      })
    },
    async read(port) {
      const client = await transientClient(port)
      await client.subscribe('+/+/kept/+', 2)
      const messages = await receiveUntilEach(client, topicsOf(STORAGE_VARIANTS, 'kept/2'), 'kept 2')
      const rest = (await client.drain()).filter((packet) => packet.type === 'publish')
      const all = [...messages, ...rest]
      const expected = STORAGE_VARIANTS.flatMap((place) => [0, 1, 2].map((qos) => `${place}/kept/${qos} kept ${qos}`))
      assert.deepEqual(namesOf(all), expected.toSorted())
      assert.ok(all.every(({ retain }) => retain))
      await client.disconnect()
    },
  }
}

function sharedGroup(): StoredState {
  const members = ['worker 1', 'worker 2']
  const jobs = [0, 1, 2, 3]
  return {
    what: 'the backlog of a shared subscription, each message for one member',
    async write(port) {
      for (const member of members) await (await newSession(port, member, '$share/crew/+/+/jobs', 1)).disconnect()
      await publishToEach(port, async (client, place) => {
        for (const job of jobs) await client.publish(`${place}/jobs`, `job ${job}`, { qos: 1 })
      })
    },
    async read(port) {
      const expected = PERSISTENT.flatMap((place) => jobs.map((job) => `${place}/jobs job ${job}`))
      const clients = await Promise.all(members.map((member) => sameSession(port, member)))
      const done: Publish[] = []
      while (done.length < expected.length) {
        for (const client of clients) {
          for (const packet of await client.drain()) {
            if (packet.type !== 'publish') continue
            if (isPersistent(packet)) done.push(packet)
            await client.acknowledge(packet)
          }
        }
      }
      assert.deepEqual(namesOf(done), expected.toSorted())
      for (const client of clients) await client.disconnect()
    },
  }
}

/** Long enough for the old program to exit, and no longer, because the test waits for it. */
const DUE_SECONDS = 5

function delayedMessages(resume: Resume): StoredState {
  return {
    what: 'delayed messages that come due later',
    async write(port) {
      await (await newSession(port, 'patient', '+/+/later')).disconnect()
      await publishToEach(port, async (client, place) => {
        await client.publish(`$delayed/${DUE_SECONDS}/${place}/later`, 'due', { qos: 1 })
      })
    },
    async read(port) {
      const client = await resume(port, 'patient')
      const messages = await receiveUntilEach(client, topicsOf(PERSISTENT, 'later'), 'due')
      assert.equal(messages.filter(isPersistent).length, PERSISTENT.length)
      await client.disconnect()
    },
  }
}

function delayedWills(resume: Resume): StoredState {
  return {
    what: 'wills that come due later',
    async write(port) {
      await (await newSession(port, 'heir', '+/+/will')).disconnect()
      for (const place of STORAGE_VARIANTS) {
        const client = await Client.open(port)
        const properties: Properties = [['willDelay', DUE_SECONDS]]
        await client.connect({
          ...PERSISTENT_SESSION,
          clientId: `of ${place}`,
          will: { topic: `${place}/will`, payload: 'gone', qos: 1, properties },
        })
        client.destroy()
      }
    },
    async read(port) {
      const client = await resume(port, 'heir')
      const messages = await receiveUntilEach(client, topicsOf(PERSISTENT, 'will'), 'gone')
      assert.equal(messages.filter(isPersistent).length, PERSISTENT.length)
      await client.disconnect()
    },
  }
}
