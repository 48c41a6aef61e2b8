// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { must } from '#base/assert'
import { exposureErrors, loadConfig } from '#base/config/load'
import type { Config } from '#base/config/schema'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { rendezvousOwner } from '#base/rendezvous'
import { CryptoRandom } from '#runtime'
import { advertisedListenersOf, findListener, formatAdvertisedListeners } from '../../../../../src/protocol/kafka/cluster/advertised.ts'
import { LiveBrokers } from '../../../../../src/protocol/kafka/cluster/live-brokers.ts'
import type { KafkaContext } from '../../../../../src/protocol/kafka/context.ts'
import { HandClock } from '../../../hand-clock.ts'

const load = (...settings: readonly string[]) => loadConfig({ settings: ['kafka.port=9092', ...settings] })

function configOf(...settings: readonly string[]): Config {
  const outcome = load('security.allow_anonymous=true', ...settings)
  assert.ok(outcome.kind === 'loaded', JSON.stringify(outcome))
  return outcome.config
}

/** In-process nodes. Those in `silent` are partitioned from each other node and from the metadata. */
class Nodes {
  readonly clock = new HandClock()
  readonly silent = new Set<number>()
  readonly withoutMetadata = new Set<number>()
  readonly brokers = new Map<number, LiveBrokers>()
  changes = 0
  readonly #greeters = new Map<number, (greeting: unknown) => Promise<unknown>>()
  readonly #entries = new Map<string, string>()

  static async start(): Promise<Nodes> {
    const nodes = new Nodes()
    for (const node of [1, 2, 3]) await nodes.add(node)
    nodes.changes = 0
    return nodes
  }

  /** The brokers that each node considers live. */
  get views(): readonly string[] {
    return [...this.brokers.values()].map(({ live }) => live.join(''))
  }

  async add(self: number, ...settings: readonly string[]): Promise<void> {
    const config = configOf(...settings)
    const { withoutMetadata } = this
    const add = async (name: string, value: string) => Boolean(this.#entries.set(name, value))
    const get = async () => (this.silent.has(self) ? Promise.reject(new PlatformError(ERROR_CODES.unreachable, 'cut off')) : {})
    const share = (_part: string, { greet }: { greet(greeting: unknown): Promise<unknown> }) => {
      this.#greeters.set(self, greet)
      return {
        all: (_question: string, [greeting]: readonly unknown[]) => this.#greetAll(self, greeting),
        at: (node: number, _question: string, [greeting]: readonly unknown[]) => this.greet(node, greeting),
      }
    }
    const brokers = new LiveBrokers({
      config: () => config,
      ports: { clock: this.clock, random: new CryptoRandom(), network: {}, logger: { log: () => {} }, crash: assert.fail },
      nodes: { self, share },
      tables: { table: () => ({ entries: this.#entries, watch: async () => {}, add }) },
      kv: { get },
      liveness: {
        get hasMetadata() {
          return !withoutMetadata.has(self)
        },
      },
    } as unknown as KafkaContext)
    this.brokers.set(self, brokers)
    brokers.watch(() => this.changes++)
    await brokers.start()
    if (config.roles.includes('broker')) await brokers.announce(true)
  }

  async pass(ms: number): Promise<void> {
    for (let left = ms; left > 0; left -= 100) {
      this.clock.pass(100)
      await setImmediate()
    }
  }

  async greet(node: number, greeting: unknown) {
    if (!this.silent.has(node)) return await this.#greeters.get(node)?.(greeting)
    await new Promise<void>((resolve) => this.clock.after(1000, resolve))
    throw new PlatformError(ERROR_CODES.unreachable, 'silent')
  }

  async #greetAll(from: number, greeting: unknown) {
    const received = [...this.#greeters].filter(([node]) => node === from || !(this.silent.has(node) || this.silent.has(from)))
    const answers = await Promise.all(received.map(async ([node, greet]) => ({ node, value: await greet(greeting) })))
    if (received.length < this.#greeters.size) await new Promise<void>((resolve) => this.clock.after(1000, resolve))
    return { answers, missing: [...this.#greeters.keys()].filter((node) => !answers.some((answer) => answer.node === node)) }
  }
}

describe('live brokers', () => {
  test('nodes know each other when they have started, and have one cluster id', async () => {
    const { views, brokers } = await Nodes.start()
    assert.deepEqual(views, ['123', '123', '123'])
    const ids = new Set([...brokers.values()].map(({ clusterId }) => clusterId))
    assert.match([...ids].join(), /^[\w-]{22}$/)
  })

  test('a node that is unresponsive for one second stays live', async () => {
    const nodes = await Nodes.start()
    nodes.silent.add(3)
    await nodes.pass(1000)
    nodes.silent.clear()
    await nodes.pass(5000)
    assert.equal(nodes.changes, 0)
  })

  test('a liveness check ends as soon as all nodes answer or the unresponsive one is dropped', async () => {
    const nodes = await Nodes.start()
    const first = nodes.brokers.get(1)
    await first?.check([1, 2, 3])
    assert.equal(first?.missedAtMs, Number.NEGATIVE_INFINITY)
    nodes.silent.add(3)
    const seen = first?.check([1, 2, 3]).then(() => nodes.views[0])
    await nodes.pass(2500)
    assert.equal(await seen, '12')
    assert.ok(Number.isFinite(first?.missedAtMs))
  })

  test('a check waits neither for a silent node that it does not name, nor for one that was dropped', async () => {
    const nodes = await Nodes.start()
    const endsAtOnce = (named: readonly number[]) =>
      Promise.race([
        nodes.brokers
          .get(1)
          ?.check(named)
          .then(() => true),
        setImmediate(false),
      ])
    nodes.silent.add(3)
    assert.equal(await endsAtOnce([1, 2]), true)
    assert.equal(await endsAtOnce([3]), false)
    await nodes.pass(2500)
    assert.equal(await endsAtOnce([1, 2, 3]), true)
  })

  test('a node that is cut off is dropped by the others, drops none of them, and comes back', async () => {
    const nodes = await Nodes.start()
    nodes.silent.add(3)
    await nodes.pass(2300)
    assert.deepEqual(nodes.views, ['12', '12', '123'])
    nodes.withoutMetadata.add(3)
    await nodes.pass(1500)
    assert.deepEqual(nodes.views, ['12', '12', '12'])
    nodes.silent.clear()
    nodes.withoutMetadata.clear()
    await nodes.pass(400)
    assert.deepEqual(nodes.views, ['123', '123', '123'])
  })

  test('a node that stops is dropped at once, and an older reply of it does not bring it back', async () => {
    const nodes = await Nodes.start()
    nodes.silent.add(2)
    await nodes.pass(400)
    const leaving = nodes.brokers.get(3)?.announce(false)
    await nodes.brokers.get(3)?.stop()
    for (let step = 0; step < 12; step++) {
      assert.equal(nodes.views[0], '12')
      await nodes.pass(100)
    }
    await leaving
  })

  test('a node without the broker role knows the brokers, but is not listed', async () => {
    const nodes = await Nodes.start()
    await nodes.add(4, 'roles=meta,engine', 'meta_addrs=1=127.0.0.1:1228')
    assert.deepEqual(nodes.views, ['123', '123', '123', '123'])
  })

  test("keys are spread evenly, and only a departing node's keys move", () => {
    const keys = Array.from({ length: 3000 }, (_, at) => `group-${at}`)
    const nodes = [1, 2, 65_537]
    for (const node of nodes) assert.ok(Math.abs(keys.filter((key) => rendezvousOwner(nodes, key) === node).length - 1000) < 100)
    for (const key of keys) assert.ok([2, rendezvousOwner([1, 65_537], key)].includes(rendezvousOwner(nodes, key)))
  })
})

describe('named listeners', () => {
  const external = (host: string, more = {}) =>
    `kafka.listener=${JSON.stringify([{ name: 'external', port: 9094, advertised_address: host, ...more }])}`
  const addressesOn = (nodes: Nodes, listener: string) =>
    nodes.brokers
      .get(1)
      ?.addressesFor({ listener, localHost: 'reached' })
      .map(({ nodeId, host, port }) => `${nodeId} ${host}:${port}`)

  test('a node without the listener is left out and reported, until it restarts with it', async () => {
    const nodes = new Nodes()
    await nodes.add(1, external('one'))
    await nodes.add(2)
    assert.deepEqual(addressesOn(nodes, 'external'), ['1 one:9094'])
    assert.deepEqual(addressesOn(nodes, 'kafka'), ['1 127.0.0.1:9092', '2 127.0.0.1:9092'])
    assert.match(String(nodes.brokers.get(1)?.warnings()), /node 2 has other Kafka listeners \(kafka\) than this node \(external, kafka\)/)
    await nodes.add(2, external('two:443'))
    assert.deepEqual(addressesOn(nodes, 'external'), ['1 one:9094', '2 two:443'])
    assert.deepEqual(nodes.brokers.get(1)?.warnings(), [])
    await nodes.add(2, external('two', { transport: 'tls', cert: 'a', key: 'b' }))
    assert.match(String(nodes.brokers.get(1)?.warnings()), /external with TLS/)
  })

  test('a node that is cut off lists itself if no other has the listener', async () => {
    const nodes = new Nodes()
    await nodes.add(1, external('one'))
    await nodes.add(2)
    nodes.withoutMetadata.add(1)
    await nodes.pass(400)
    assert.deepEqual([addressesOn(nodes, 'external'), addressesOn(nodes, 'kafka')], [['1 one:9094'], ['2 127.0.0.1:9092']])
  })

  test('advertised.listeners shows all of them', () => {
    assert.equal(formatAdvertisedListeners(configOf(external('::1')), 'reached'), 'PLAINTEXT://127.0.0.1:9092,EXTERNAL://[::1]:9094')
  })
})

describe('advertised addresses', () => {
  const TLS = ['tls.cert=a', 'tls.key=b', 'kafka.tls_port=9093']
  for (const [settings, isTls, bySelf, byOthers] of [
    [[], true, '127.0.0.1:9092', '127.0.0.1:9092'],
    [[], false, '127.0.0.1:9092', '127.0.0.1:9092'],
    [['mqtt.bind=0.0.0.0'], false, 'reached:9092', 'reached:9092'],
    [['kafka.bind=::', 'node_ip=192.0.2.1'], false, 'reached:9092', '192.0.2.1:9092'],
    [['mqtt.bind=0.0.0.0', 'kafka.bind=192.0.2.2', 'node_ip=192.0.2.1'], false, '192.0.2.2:9092', '192.0.2.2:9092'],
    [['kafka.advertised_address=[2001:db8::1]:19092'], false, '2001:db8::1:19092', '2001:db8::1:19092'],
    [[...TLS, 'kafka.advertised_address=a.example:19092'], true, 'a.example:9093', 'a.example:9093'],
    [[...TLS, 'kafka.advertised_tls_address=b.example:443'], true, 'b.example:443', 'b.example:443'],
  ] as const) {
    test(`with [${settings.join(', ')}]`, () => {
      const notified = (['self', 'others'] as const).map((notifier) =>
        must(findListener(advertisedListenersOf(configOf(...settings), notifier), isTls ? 'kafka-tls' : 'kafka'), 'it is configured'),
      )
      assert.deepEqual(
        notified.map(({ host = 'reached', port }) => `${host}:${port}`),
        [bySelf, byOthers],
      )
    })
  }

  test('kafka.bind=0.0.0.0 needs users', () => {
    const outcome = load('kafka.bind=0.0.0.0')
    assert.ok(outcome.kind === 'loaded')
    assert.match(JSON.stringify(exposureErrors(outcome, '')), /kafka\.bind/)
  })

  for (const [setting, path] of [
    ['kafka.advertised_address=0.0.0.0:9092', 'kafka.advertised_address'],
    ['kafka.advertised_address=PLAINTEXT://a:9092', 'kafka.advertised_address'],
    ['kafka.port=1883', 'kafka.port'],
    ['kafka.tls_port=9093', 'kafka.tls_port'],
  ] as const) {
    test(`${setting} is refused`, () => {
      const outcome = load(setting)
      assert.deepEqual(outcome.kind === 'refused' && outcome.problems.map((problem) => problem.path), [path])
    })
  }
})
