// SPDX-License-Identifier: Apache-2.0
// MQTT publishers and subscribers that report to a ledger.
import assert from 'node:assert/strict'
import { matches } from '#base/topic-filter'
import { Client } from '../../../conformance/harness/client.ts'
import { type ConnectFields, encodeAck, encodePublish, OPTION, type Properties } from '../../../conformance/harness/wire.ts'
import { until } from '../../eventually.ts'
import type { Backlog, MqttEndpoint } from './endpoint.ts'
import { backlogOf, type Expectation, type Inbox, type Ledger, type Message } from './ledger.ts'

/** Long enough for the node to end first. */
const DELAY_SECONDS = 2
const SERVER_UNAVAILABLE = 0x88

export interface Publication {
  readonly message: Message
  readonly qos: number
}

/** A member's first connection after a restore takes over each of its shared subscriptions, which can outlast the connect timeout. */
async function connect({ mqtt, login }: MqttEndpoint, fields: ConnectFields = {}): Promise<Client> {
  const { client, reasonCode, sessionPresent } = await until(async () => {
    const client = await Client.open(mqtt)
    const { reasonCode, sessionPresent } = await client.connect({ keepAliveSeconds: 0, ...login, ...fields })
    return reasonCode !== SERVER_UNAVAILABLE && { client, reasonCode, sessionPresent }
  })
  assert.deepEqual({ reasonCode, sessionPresent }, { reasonCode: 0, sessionPresent: fields.cleanStart === false }, String(fields.clientId))
  return client
}

/** Sends all messages in one write, and resolves when they are acknowledged. */
export async function publishMqtt(at: MqttEndpoint, publications: readonly Publication[]): Promise<void> {
  const client = await connect(at)
  client.send(
    ...publications.map(({ message: { topic, payload, isRetained = false, isDelayed }, qos }) =>
      encodePublish(5, {
        topic: isDelayed ? `$delayed/${DELAY_SECONDS}/${topic}` : topic,
        payload,
        qos,
        retain: isRetained,
        packetId: client.packetId(),
      }),
    ),
  )
  for (const { message, qos } of publications.filter(({ qos }) => qos > 0)) {
    const { reasonCode, packetId } = await client.take(qos === 1 ? 'puback' : 'pubrec')
    assert.equal(reasonCode, 0, message.topic)
    if (qos === 2) client.send(encodeAck('pubrel', packetId))
  }
  for (const _ of publications.filter(({ qos }) => qos === 2)) await client.take('pubcomp')
  await client.disconnect()
}

export class Subscriber {
  readonly #client: Client
  readonly #inbox: Inbox
  /** The QoS 2 messages that await PUBREL. */
  readonly #unreleased = new Set<number>()

  constructor(client: Client, inbox: Inbox) {
    this.#client = client
    this.#inbox = inbox
  }

  catchUp(): Promise<void> {
    return this.#inbox.catchUp(() => this.#poll())
  }

  /** Catches up, and completes all acknowledgements before it disconnects. */
  async finish(): Promise<void> {
    await this.catchUp()
    await until(async () => this.#unreleased.size === 0 || this.#poll().then(() => false))
    await this.#client.disconnect()
  }

  async #poll(): Promise<void> {
    for (const packet of await this.#client.drain()) {
      if (packet.type === 'pubrel') {
        this.#unreleased.delete(packet.packetId)
        this.#client.send(encodeAck('pubcomp', packet.packetId))
      } else if (packet.type === 'publish') {
        this.#inbox.receive(Buffer.from(packet.payload, 'latin1'), packet.topic)
        if (packet.qos === 2) this.#unreleased.add(packet.packetId)
        if (packet.qos > 0) this.#client.send(encodeAck(packet.qos === 1 ? 'puback' : 'pubrec', packet.packetId))
      }
    }
  }
}

async function subscribe(client: Client, filters: readonly string[], options: number, properties?: Properties): Promise<void> {
  const list = filters.map((filter) => ({ filter, options }))
  assert.deepEqual(await client.subscribe(list, 0, properties), Array(filters.length).fill(options & 3), filters.join(' '))
}

/** Selects the messages that an MQTT subscription to these filters gets. */
export const matching =
  (filters: readonly string[]) =>
  ({ source, topic }: Message): boolean =>
    source !== 'queue' && filters.some((filter) => matches(filter, topic))

const withKeyOrder = ({ of }: Pick<Expectation, 'of'>): Expectation => ({
  of,
  sequencesOf: ({ sequence, keySequence }) => [sequence, keySequence],
})

function session(clientId: string, filters: readonly string[], qos: number, inbox: Inbox): Backlog<MqttEndpoint> {
  const fields: ConnectFields = { clientId, properties: [['sessionExpiry', 3600]] }
  return {
    async create(at) {
      const client = await connect(at, { ...fields, cleanStart: true })
      await subscribe(client, filters, qos)
      await client.disconnect()
    },
    read: async (at) => await new Subscriber(await connect(at, { ...fields, cleanStart: false }), inbox).finish(),
  }
}

export const persistentSession = (ledger: Ledger, name: string, filters: readonly string[], qos: number): Backlog<MqttEndpoint> =>
  session(name, filters, qos, ledger.inbox(`session ${name}`, withKeyOrder(backlogOf(matching(filters)))))

/** Has one member, which therefore gets each topic in order. */
export function sharedSubscription(ledger: Ledger, name: string, filters: readonly string[]): Backlog<MqttEndpoint> {
  const shared = filters.map((filter) => `$share/${name}/${filter}`)
  return session(`member of ${name}`, shared, 1, ledger.inbox(`shared subscription ${name}`, backlogOf(matching(filters))))
}

/** A clean session. Resolves once it has the retained messages, and then expects all that is sent, including volatile messages. */
export async function liveSubscriber(at: MqttEndpoint, ledger: Ledger, name: string, filters: readonly string[]): Promise<Subscriber> {
  const firstId = ledger.messages.length
  const retained = new Map(ledger.messages.filter(({ isRetained }) => isRetained).map((message) => [message.topic, message]))
  const selects = matching(filters)
  const of: Expectation['of'] = (message) => {
    if (!selects(message)) return undefined
    if (message.id >= firstId || retained.get(message.topic) === message) return 'required'
    return message.isDelayed ? 'optional' : undefined
  }
  const client = await connect(at)
  const subscriber = new Subscriber(client, ledger.inbox(`live subscriber ${name} (${ledger.step})`, withKeyOrder({ of })))
  await subscribe(client, filters, 1)
  await subscriber.catchUp()
  return subscriber
}

/** Reads all stored messages from the start. */
export async function replay(at: MqttEndpoint, ledger: Ledger, name: string, filters: readonly string[]): Promise<void> {
  const client = await connect(at)
  await subscribe(client, filters, 1 | OPTION.withoutRetained, [['userProperty', ['replay-from', 'earliest']]])
  await new Subscriber(client, ledger.inbox(`replay ${name} (${ledger.step})`, backlogOf(matching(filters)))).finish()
}
