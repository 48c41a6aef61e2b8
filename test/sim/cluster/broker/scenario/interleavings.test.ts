// SPDX-License-Identifier: Apache-2.0
// Interleavings of MQTT packets with storage calls that no timing produces reliably. The tests hold or fail those calls on whole nodes.
import assert from 'node:assert/strict'
import { it, type TestContext } from 'node:test'
import type { IPublishPacket, Packet } from 'mqtt-packet'
import { must } from '#base/assert'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { SessionService } from '../../../../../src/meta/service/session-service.ts'
import type { ClientConnection } from '../../../client/client-connection.ts'
import { FreshSeeds } from '../../../fresh-seeds.ts'
import type { BrokerNode } from '../broker-cluster.ts'
import type { BrokerScenario } from './scenario.ts'
import { ScenarioSimulation } from './scenario-simulation.ts'
import type { Stage } from './stage.ts'

const seeds = new FreshSeeds(import.meta.url)
/** Longer than a calm node takes to commit, deliver and save cursors. */
const SETTLE_MS = 2_000

type PublishFlags = Partial<Pick<IPublishPacket, 'qos' | 'dup' | 'retain'>>

/** A connection of a persistent session. It records what it receives, and acknowledges no message. */
class Connection {
  readonly received: Packet[] = []
  isLost = false
  readonly #stage: Stage
  readonly #connection: ClientConnection
  #packetId = 0

  static async open(stage: Stage, clientId: string, clean = false): Promise<Connection> {
    const connection = new Connection(stage, clientId, clean)
    await stage.until(`${clientId} is connected`, () => connection.received.some(({ cmd }) => cmd === 'connack'))
    await stage.runFor(SETTLE_MS)
    return connection
  }

  private constructor(stage: Stage, clientId: string, clean: boolean) {
    const session = { clientId, clean, keepalive: 0, properties: { sessionExpiryInterval: 3600 } }
    this.#stage = stage
    this.#connection = stage.connect(clientId, nodeOf(stage).id, {
      opened: () => this.#connection.send({ cmd: 'connect', protocolId: 'MQTT', protocolVersion: 5, ...session }),
      packet: (packet) => this.received.push(packet),
      lost: () => {
        this.isLost = true
      },
    })
  }

  get messages(): readonly IPublishPacket[] {
    return this.received.filter((packet) => packet.cmd === 'publish')
  }

  get payloads(): readonly string[] {
    return this.messages.map(({ payload }) => String(payload))
  }

  subscribe(topic: string, qos: 0 | 1): Promise<void> {
    this.#connection.send({ cmd: 'subscribe', messageId: ++this.#packetId, subscriptions: [{ topic, qos }] })
    return this.#stage.runFor(SETTLE_MS)
  }

  publish(topic: string, payload: string, flags: PublishFlags = {}): Promise<void> {
    this.startPublishing(topic, payload, flags)
    return this.#stage.runFor(SETTLE_MS)
  }

  startPublishing(topic: string, payload: string, flags: PublishFlags = {}): void {
    this.#connection.send({ cmd: 'publish', messageId: ++this.#packetId, topic, payload, qos: 1, dup: false, retain: false, ...flags })
  }
}

const nodeOf = ({ cluster }: Stage): BrokerNode => must(cluster.nodes()[0], 'there is a node')
const engineOf = (stage: Stage) => must(nodeOf(stage).program, 'the node runs').engine.defaultTenant

/** Plays a scenario, by default on one node. */
function play(script: BrokerScenario['play'], options: Partial<BrokerScenario> = {}): Promise<void> {
  return seeds.pass((seed) => new ScenarioSimulation({ seed, scenario: { name: 'interleaving', nodes: 1, play: script, ...options } }))
}

async function restart(stage: Stage): Promise<void> {
  await stage.act(() => nodeOf(stage).crash())
  await stage.until('the node serves again', () => stage.cluster.isServing)
}

/** Holds the next commit of a subscription. Returns the function that lets it go on. */
function holdSubscribe(t: TestContext, stage: Stage): () => void {
  const { subscribe } = SessionService.prototype
  let proceed = (): void => assert.fail('a subscription is being committed')
  async function held(this: SessionService, ...all: Parameters<typeof subscribe>) {
    await new Promise<void>((resolve) => {
      proceed = resolve
    })
    return subscribe.apply(this, all)
  }
  t.mock.method(SessionService.prototype, 'subscribe', held, { times: 1 })
  return () => void stage.world.schedule('client', nodeOf(stage).incarnation, 0, proceed)
}

for (const crashes of [false, true]) {
  const after = crashes ? 'a crash' : 'a takeover'

  it(`a retained message in flight keeps RETAIN when it is retransmitted after ${after}`, () =>
    play(async (stage) => {
      await (await Connection.open(stage, 'publisher')).publish('t', 'value', { retain: true })
      await (await Connection.open(stage, 'subscriber')).subscribe('t', 1)
      if (crashes) await restart(stage)
      const { messages } = await Connection.open(stage, 'subscriber')
      assert.deepEqual(
        messages.map(({ dup, retain }) => ({ dup, retain })),
        [{ dup: true, retain: true }],
      )
    }))

  it(`a message that passes at QoS 0 while its subscription is upgraded does not come again, also after ${after}`, (t) =>
    play(async (stage) => {
      const publisher = await Connection.open(stage, 'publisher')
      const subscriber = await Connection.open(stage, 'subscriber')
      await subscriber.subscribe('t', 0)
      const commit = holdSubscribe(t, stage)
      await subscriber.subscribe('t', 1)
      await publisher.publish('t', 'during')
      commit()
      await stage.runFor(SETTLE_MS)
      assert.deepEqual(
        subscriber.received.map(({ cmd }) => cmd),
        ['connack', 'suback', 'publish', 'suback'],
      )

      if (crashes) await restart(stage)
      const resumed = await Connection.open(stage, 'subscriber')
      await (await Connection.open(stage, 'publisher')).publish('t', 'after')
      assert.deepEqual(resumed.payloads, ['after'])
    }))
}

it('a QoS 2 retransmission that is refused for now ends the connection, because its original may be stored', (t) =>
  play(async (stage) => {
    const publisher = await Connection.open(stage, 'publisher')
    await publisher.publish('t', 'creates the log')
    const engine = engineOf(stage)
    const refuse: typeof engine.append = (_log, _batch, done) => queueMicrotask(() => done({ kind: 'rejected', reason: 'busy' }))
    t.mock.method(engine, 'append', refuse)
    const refusals = () => publisher.received.filter((packet) => packet.cmd === 'pubrec' && (packet.reasonCode ?? 0) >= 0x80).length

    await publisher.publish('t', 'new', { qos: 2 })
    assert.deepEqual([refusals(), publisher.isLost], [1, false])
    await publisher.publish('t', 'resent', { qos: 2, dup: true })
    assert.deepEqual([refusals(), publisher.isLost], [1, true])
  }))

it('in a cluster the sequences of a session outlive a clean start, because another node may be publishing its delayed message', (t) =>
  play(
    async (stage) => {
      await (await Connection.open(stage, 'publisher')).publish('t', 'unreleased', { qos: 2 })
      const forget = t.mock.method(engineOf(stage), 'forget')
      await Connection.open(stage, 'publisher', true)
      assert.equal(forget.mock.callCount(), 0)
      await stage.until('the sequences are forgotten', () => forget.mock.callCount() > 0, 90_000)
    },
    { nodes: 3 },
  ))

/** Resumes a subscriber of '#' with a message of 'external' in flight, whose store is down until `recover` is called. */
async function resumeInOutage(t: TestContext, stage: Stage, beforeOutage?: (publisher: Connection) => Promise<void>) {
  const publisher = await Connection.open(stage, 'publisher')
  await (await Connection.open(stage, 'subscriber')).subscribe('#', 1)
  await publisher.publish('external', 'in flight')
  await beforeOutage?.(publisher)
  const engine = engineOf(stage)
  const external = engine.logs().flatMap(({ id, topic }) => (topic === 'external' ? id : []))
  const fetch = engine.fetch.bind(engine)
  const outage: typeof fetch = (log, ...rest) =>
    external.includes(log) ? Promise.reject(new PlatformError(ERROR_CODES.notReady, 'the store is down')) : fetch(log, ...rest)
  t.mock.method(engine, 'isExternal', (log: number) => external.includes(log))
  const { mock } = t.mock.method(engine, 'fetch', outage)
  const recover = (): Promise<void> => {
    mock.restore()
    return stage.runFor(2 * SETTLE_MS)
  }
  return { publisher, subscriber: await Connection.open(stage, 'subscriber'), recover }
}

const LOG_PER_TOPIC = { settings: ['engine.default_model=independent'] }

it('a message in flight whose external store is down does not hold back local topics', (t) =>
  play(async (stage) => {
    const { publisher, subscriber, recover } = await resumeInOutage(t, stage)
    await publisher.publish('local', 'local')
    assert.deepEqual(subscriber.payloads, ['local'])
    await recover()
    assert.deepEqual(subscriber.payloads, ['local', 'in flight'])
  }, LOG_PER_TOPIC))

it("a new subscription's retained message does not overtake a postponed message of its topic", (t) =>
  play(async (stage) => {
    const { subscriber, recover } = await resumeInOutage(t, stage, (publisher) => publisher.publish('external', 'value', { retain: true }))
    await subscriber.subscribe('external', 1)
    assert.deepEqual(subscriber.payloads, [])
    await recover()
    assert.deepEqual(subscriber.payloads, ['in flight', 'value', 'value'])
  }, LOG_PER_TOPIC))

it('the messages that are held for a member of a shared subscription go to another when its session ends', () =>
  play(
    async (stage) => {
      await (await Connection.open(stage, 'leaving')).subscribe('$share/g/t', 1)
      await (await Connection.open(stage, 'publisher')).publish('t', 'held')
      const staying = await Connection.open(stage, 'staying')
      await staying.subscribe('$share/g/t', 1)
      assert.deepEqual(staying.payloads, [])
      await Connection.open(stage, 'leaving', true)
      assert.deepEqual(staying.payloads, ['held'])
    },
    { settings: ['mqtt.shared_redelivery_after=10m'] },
  ))

it('a message that a new subscription skipped while it was being committed does not follow later ones after a crash', (t) =>
  play(async (stage) => {
    const publisher = await Connection.open(stage, 'publisher')
    await publisher.publish('t', 'creates the log')
    const subscriber = await Connection.open(stage, 'subscriber')
    const commit = holdSubscribe(t, stage)
    await subscriber.subscribe('t', 1)
    await publisher.publish('t', 'skipped')
    commit()
    await stage.until('SUBACK has come', () => subscriber.received.some(({ cmd }) => cmd === 'suback'))
    publisher.startPublishing('t', 'first')
    await stage.until('a message has come', () => subscriber.payloads.length > 0)
    assert.deepEqual(subscriber.payloads, ['first'])

    // The periodic save of the cursors is not due yet.
    await restart(stage)

    assert.deepEqual((await Connection.open(stage, 'subscriber')).payloads, ['first'])
  }))
