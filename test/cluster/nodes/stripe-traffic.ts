// SPDX-License-Identifier: Apache-2.0
// Numbered QoS 2 messages on many topics of every kind of stripe, and readers that must get each topic's messages once and in order.
import assert from 'node:assert/strict'
import type { IConnectPacket, IPublishPacket, Packet } from 'mqtt-packet'
import { groupBy } from '#base/collection/group-by'
import { ConnectorApi, PASSWORD } from '../connector-api.ts'
import { eventually, until } from '../eventually.ts'
import type { CommandOutcome } from '../meta-cluster.ts'
import { Publisher } from '../publisher.ts'
import { RawClient } from '../raw-client.ts'
import { ServerProcess, type TestScope } from '../server-process.ts'

/** Every stripe has some of a kind's topics, before and after a split. */
const TOPICS_EACH = 16

const TABLES = {
  rocksdb: 'storage = "rocksdb"',
  segment: 'storage = "segment"',
  single: 'replicas = 1',
  sole: 'replicas = 1\ncopies = 1',
  external: 'storage = "external"\narchive = "lake"',
  archived: 'archive = "lake"',
} as const

export type Kind = keyof typeof TABLES
export const KINDS = Object.keys(TABLES) as readonly Kind[]

export const SETTINGS = [`admin.password=${PASSWORD}`, 'engine.retention.check_interval=2s']

export const configOf = (bucket: string, kinds: readonly Kind[]): string =>
  [
    `[[archive]]\nname = "lake"\ntype = "directory"\npath = "${bucket}"`,
    ...kinds.map((kind) => `[[topic]]\nfilter = "load/${kind}/#"\n${TABLES[kind]}`),
  ].join('\n\n')

export interface Message {
  readonly topic: string
  readonly payload: string
}

export async function run(words: readonly string[], settings: readonly string[]): Promise<CommandOutcome> {
  const command = await ServerProcess.run([...words, ...settings.flatMap((setting) => ['--set', setting])])
  return { code: await command.exited, stdout: command.stdout, stderr: command.stderr }
}

export const ctl = ({ httpPort }: ServerProcess, ...words: readonly string[]): Promise<CommandOutcome> =>
  run(['ctl', ...words], [`http_port=${httpPort}`, ...SETTINGS])

/** Resolves when the node reports the split as done. */
export async function splitTo({ httpPort }: ServerProcess, to: number): Promise<void> {
  const api = await ConnectorApi.login(httpPort)
  await api.ask('POST', '/splits', { kind: 'stripes', to })
  await eventually(
    async () => {
      const { data } = (await api.ask('GET', '/splits')) as {
        data: readonly { kind: string; groups?: number; split?: { state: string } }[]
      }
      const status = data.find(({ kind }) => kind === 'stripes')
      assert.deepEqual([status?.groups, status?.split?.state], [to, 'done'], JSON.stringify(status))
    },
    { timeoutMs: 300_000, intervalMs: 500 },
  )
}

const byTopic = (messages: readonly Message[]): Record<string, readonly string[]> =>
  Object.fromEntries([...groupBy(messages, ({ topic }) => topic)].map(([topic, some]) => [topic, some.map(({ payload }) => payload)]))

const topicOf = (kind: string, sequence: number): string => `load/${kind}/${sequence % TOPICS_EACH}`

export class StripeTraffic {
  /** The longest time between two acknowledgements of a publisher since `start`. */
  longestPauseMs = 0
  readonly #publishers: readonly Publisher[]
  readonly #acknowledgedAtMs = new Map<string, number>()

  constructor(scope: TestScope, kinds: readonly Kind[]) {
    this.#publishers = kinds.map(
      (kind) => new Publisher(kind, { qos: 2, window: 4, topicOf: (sequence) => topicOf(kind, sequence), onAck: () => this.#onAck(kind) }),
    )
    scope.after(() => {
      for (const publisher of this.#publishers) publisher.destroy()
    })
  }

  /** Publishers never reconnect by themselves, so a disconnect ends their progress. */
  async start(portOf: (at: number) => number): Promise<void> {
    for (const [at, publisher] of this.#publishers.entries()) {
      publisher.stopping = false
      await publisher.connect(portOf(at))
    }
    await this.progress()
    this.longestPauseMs = 0
  }

  /** Resolves when every topic has got more messages. */
  async progress(): Promise<void> {
    const wanted = this.#publishers.map(({ acknowledged }) => acknowledged.size + 2 * TOPICS_EACH)
    const stuck = (): readonly Publisher[] => this.#publishers.filter(({ acknowledged }, at) => acknowledged.size < (wanted[at] ?? 0))
    await until(() => stuck().length === 0, { what: () => `no progress for ${stuck().map(({ name }) => name)}` })
  }

  /** Resolves with everything ever sent, once it is acknowledged. */
  async stop(): Promise<readonly Message[]> {
    for (const publisher of this.#publishers) publisher.stopping = true
    await until(() => this.#publishers.every(({ outstanding }) => outstanding === 0))
    for (const publisher of this.#publishers) publisher.destroy()
    this.#acknowledgedAtMs.clear()
    return this.#publishers.flatMap(({ name, sent }) =>
      Array.from({ length: sent }, (_, at) => ({ topic: topicOf(name, at + 1), payload: `${name}:${at + 1}.` })),
    )
  }

  #onAck(kind: string): void {
    const nowMs = performance.now()
    this.longestPauseMs = Math.max(this.longestPauseMs, nowMs - (this.#acknowledgedAtMs.get(kind) ?? nowMs))
    this.#acknowledgedAtMs.set(kind, nowMs)
  }
}

export interface Reader {
  readonly client: RawClient
  readonly packets: readonly IPublishPacket[]
  readonly messages: () => readonly Message[]
}

/** Connects and acknowledges whatever arrives. With a filter it also subscribes, optionally to a replay. */
export async function openReader(scope: TestScope, port: number, name: string, filter?: string, replayFrom?: string): Promise<Reader> {
  const options: Partial<IConnectPacket> = { clean: false, protocolVersion: 5, properties: { sessionExpiryInterval: 3600 } }
  const { client } = await RawClient.connectPatiently(port, name, options)
  const packets: IPublishPacket[] = []
  const take = (packet: IPublishPacket): void => {
    packets.push(packet)
    if (packet.qos > 0) client.send({ cmd: packet.qos === 2 ? 'pubrec' : 'puback', messageId: packet.messageId as number })
  }
  const handle = (packet: Packet): boolean => {
    if (packet.cmd === 'publish') take(packet)
    if (packet.cmd === 'pubrel') client.send({ cmd: 'pubcomp', messageId: packet.messageId as number })
    return packet.cmd === 'publish' || packet.cmd === 'pubrel'
  }
  scope.after(() => client.destroy())
  // Messages may arrive in one chunk with the CONNACK, or with the PINGRESP that ends the drain.
  const later: Packet[] = []
  client.onPacket = (packet) => packet.cmd !== 'pingresp' && later.push(packet) > 0
  const early = await client.drain()
  for (const packet of [...early, ...later]) handle(packet)
  client.onPacket = handle
  if (filter !== undefined) {
    const properties = replayFrom === undefined ? {} : { userProperties: { 'replay-from': replayFrom } }
    client.send({ cmd: 'subscribe', messageId: 1, subscriptions: [{ topic: filter, qos: 2 }], properties })
    await client.next('suback')
  }
  return { client, packets, messages: () => packets.map(({ topic, payload }) => ({ topic, payload: String(payload) })) }
}

export async function assertReceived(name: string, received: () => readonly Message[], sent: readonly Message[]): Promise<void> {
  await eventually(() => assert.ok(received().length >= sent.length, `${name} has ${received().length} of ${sent.length} messages`), {
    timeoutMs: 180_000,
  })
  assert.deepEqual(byTopic(received()), byTopic(sent), name)
}
