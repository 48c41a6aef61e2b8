// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { loadConfig } from '#base/config/load'
import type { Config } from '#base/config/schema'
import { FileTenants } from '#broker'
import { ClusterSettings } from '#server'
import { Node } from '../../../../roles/node.ts'
import { SILENT } from '../../../../roles/wiring/silent-logger.ts'
import { HandClock } from '../../hand-clock.ts'

const DAY = 86_400_000
const LIFTED = 36_500 * DAY
const AGE = (text: string): string => `engine.retention.max_age=${text}`
const TOPIC = (row: object): string => `topic=${JSON.stringify([{ filter: 'a/#', ...row }])}`
const ARCHIVE = (row: object): string =>
  `archive=${JSON.stringify([{ name: 'cold', type: 's3', region: 'x', bucket: 'one', access_key: 'a', secret_key: 'b', ...row }])}`

/** A table that all nodes share, and that stores JSON as the real one does. */
class SharedTable {
  readonly entries = new Map<string, unknown>()
  readonly #listeners: (() => void)[] = []

  watch = async (listener: () => void) => void this.#listeners.push(listener)
  revisionOf = () => 0
  remove = async (name: string) => this.entries.delete(name)
  put = async (name: string, entry: unknown) => void (await this.commitIf(undefined, new Map([[name, entry]])))

  async commitIf(_: unknown, changes: ReadonlyMap<string, unknown>): Promise<boolean> {
    for (const [name, entry] of changes) this.entries.set(name, JSON.parse(JSON.stringify(entry)))
    for (const listener of this.#listeners) listener()
    return true
  }
}

interface Member {
  readonly node: Node
  readonly settings: ClusterSettings
  /** Every configuration that a follower was given. */
  readonly seen: Config[]
  loaded: ReturnType<typeof load>
}

function load(id: number, roles: string, settings: readonly string[], runtime: Record<string, string> = {}) {
  const outcome = loadConfig({ settings, runtime: { version: 1, values: runtime } })
  assert.ok(outcome.kind === 'loaded', JSON.stringify(outcome))
  return { ...outcome, config: { ...outcome.config, nodeId: id, roles: roles.split(',') } as Config }
}

class Cluster {
  readonly clock = new HandClock()
  readonly roles = new Map<number, string>()
  readonly drained: number[] = []
  /** The storage quota of each [[tenant]] table that a node has stored, in MiB. */
  readonly storedQuotas: number[] = []
  readonly #tables = { 'node-settings': new SharedTable(), 'agreed-settings': new SharedTable() }
  readonly #members = new Map<number, Member>()

  /** Starts the engines 1 to 3 with these settings. */
  static async of(...files: readonly (readonly string[])[]): Promise<Cluster> {
    const cluster = new Cluster()
    for (const id of [1, 2, 3]) cluster.roles.set(id, 'engine')
    for (const id of [1, 2, 3]) await cluster.start(id, files[id - 1] ?? files[0] ?? [])
    return cluster
  }

  async start(id: number, file: readonly string[], roles = 'engine'): Promise<void> {
    this.roles.set(id, roles)
    await this.#members.get(id)?.node.stop()
    const open = (name: 'node-settings'): never => this.#tables[name] as never
    const hashing = { hash: (digest: string, content: Buffer) => createHash(digest).update(content).digest() }
    const loaded = load(id, roles, file)
    this.#members.delete(id)
    const settings = new ClusterSettings(
      { clock: this.clock, logger: SILENT, hashing } as never,
      { table: open, versionedTable: open } as never,
      loaded.config,
      {
        mayVote: true,
        members: () => [...this.roles.keys()],
        engines: () => [...this.roles].filter(([, its]) => its.includes('engine')).map(([node]) => node),
        drained: () => this.drained,
        originOf: (path) => {
          const kind = (this.#members.get(id)?.loaded ?? loaded).settings.get(path)?.source.kind
          return kind === 'default' || kind === 'runtime' ? kind : 'configured'
        },
      },
    )
    const seen = [loaded.config]
    const follower = { name: 'engine', start: async () => {}, stop: async () => {}, reload: (config: Config) => void seen.push(config) }
    const member = { node: new Node(this.clock, SILENT), settings, seen, loaded }
    this.#members.set(id, member)
    const set = async (_: string, change: () => { settings: { storedBytes: number } }) =>
      this.storedQuotas.push(change().settings.storedBytes / 2 ** 20)
    const tenants = new FileTenants(
      { clock: this.clock, crash: assert.fail },
      loaded.config,
      { named: () => undefined, set } as never,
      () => undefined,
      () => {},
      { begin: async () => ({ finish: async () => {}, cancel: () => {} }), record: () => {} },
    )
    await member.node.start([settings, ...settings.followers.add([follower, tenants.configuration, tenants])])
    await this.pass(0)
  }

  async reload(id: number, file: readonly string[], runtime?: Record<string, string>): Promise<void> {
    const member = this.member(id)
    member.loaded = load(id, this.roles.get(id) as string, file, runtime)
    assert.deepEqual(await member.node.reload(member.loaded.config), [])
    await this.pass(0)
  }

  async stop(id: number): Promise<void> {
    await this.member(id).node.stop()
  }

  async remove(id: number): Promise<void> {
    await this.stop(id)
    this.roles.delete(id)
    await this.pass(1000)
  }

  /** Leaves the tables as a version without the key would have written them. */
  forget(path: string): void {
    this.#tables['agreed-settings'].entries.delete(path)
    for (const ballot of this.#tables['node-settings'].entries.values()) Reflect.deleteProperty(ballot as object, path)
  }

  async pass(ms: number): Promise<void> {
    await setImmediate()
    this.clock.pass(ms)
    await setImmediate()
  }

  member = (id: number): Member => this.#members.get(id) as Member
  config = (id: number): Config => this.member(id).seen.at(-1) as Config
  ages = (...ids: readonly number[]): readonly number[] => ids.map((id) => this.config(id).engine.retention.maxAge)

  alarm(id: number): string | undefined {
    let reported: string | undefined
    this.member(id).settings.reportAlarms({ report: (_: string, problem: string) => (reported = problem) } as never)
    return reported
  }
}

test('nodes with equal files act on them, without an alarm', async () => {
  const cluster = await Cluster.of([AGE('90d'), TOPIC({ max_age: '1h', replicas: 1 }), ARCHIVE({ max_age: '365d' })])
  for (const id of [1, 2, 3]) {
    assert.deepEqual(cluster.config(id), cluster.member(id).loaded.config)
    assert.equal(cluster.alarm(id), undefined)
    assert.equal(cluster.member(id).settings.isSettled, true)
  }
})

test('retention waits for an engine that has not reported, but message expiry does not', async () => {
  const cluster = new Cluster()
  cluster.roles.set(2, 'engine')
  const file = [AGE('1h'), TOPIC({ max_age: '1m', message_expiry: '5s' })]
  await cluster.start(1, file)
  assert.deepEqual(cluster.ages(1), [LIFTED])
  assert.deepEqual(cluster.config(1).topic, [{ filter: 'a/#', maxAge: LIFTED, messageExpiry: 5000 }])
  assert.equal(cluster.alarm(1), undefined)
  await cluster.pass(300_000)
  assert.match(cluster.member(1).settings.warnings().join(), /suspended until the engines 2 /)
  await cluster.start(2, file)
  assert.deepEqual(cluster.ages(1, 2), [DAY / 24, DAY / 24])
})

test('a new engine that omits the settings gets those of the cluster, and an alarm names the keys', async () => {
  const cluster = await Cluster.of([AGE('90d'), 'engine.default_replicas=5', TOPIC({ max_age: '365d', model: 'independent' })])
  await cluster.start(4, [])
  const { engine, topic } = cluster.config(4)
  assert.deepEqual([engine.retention.maxAge, engine.defaultReplicas, topic], [90 * DAY, 5, cluster.config(1).topic])
  assert.match(
    cluster.alarm(4) ?? '',
    /engine.retention.max_age is "7d" on this node and "90d" in the cluster.*default_replicas.*\[\[topic\]\]/,
  )
  assert.equal(cluster.alarm(1), undefined)
})

test('a new engine with a longer default does not change what the others keep', async () => {
  const cluster = await Cluster.of([AGE('1d')])
  await cluster.start(4, [])
  assert.deepEqual(cluster.ages(1, 2, 3, 4), [DAY, DAY, DAY, DAY])
})

test('engines that omit a key do not shorten it by replacing all others, but a runtime override does', async () => {
  const cluster = await Cluster.of([AGE('90d')])
  for (const id of [4, 5, 6]) await cluster.start(id, [])
  for (const id of [1, 2, 3]) await cluster.remove(id)
  await cluster.pass(DAY)
  assert.deepEqual(cluster.ages(4, 5, 6), [90 * DAY, 90 * DAY, 90 * DAY])
  for (const id of [4, 5, 6]) await cluster.reload(id, [], { 'engine.retention.max_age': '7d' })
  assert.deepEqual([...cluster.ages(4, 5, 6), cluster.alarm(4)], [7 * DAY, 7 * DAY, 7 * DAY, undefined])
})

test('a shorter limit applies once the last node has it, and never before', async () => {
  const cluster = await Cluster.of([AGE('90d')])
  await cluster.reload(1, [AGE('1d')])
  await cluster.start(2, [AGE('1d')])
  assert.deepEqual(cluster.ages(1, 2, 3), [90 * DAY, 90 * DAY, 90 * DAY])
  assert.ok(cluster.member(1).seen.every(({ engine }) => engine.retention.maxAge >= 90 * DAY))
  await cluster.reload(3, [AGE('1d')])
  assert.deepEqual([...cluster.ages(1, 2, 3), cluster.alarm(1)], [DAY, DAY, DAY, undefined])
})

test('a longer limit applies on all nodes as soon as one has it', async () => {
  const cluster = await Cluster.of([AGE('1d')])
  await cluster.reload(2, [AGE('90d')])
  assert.deepEqual(cluster.ages(1, 2, 3), [90 * DAY, 90 * DAY, 90 * DAY])
  await cluster.reload(2, [AGE('1d')])
  assert.deepEqual(cluster.ages(1, 2, 3), [DAY, DAY, DAY])
})

test('a node that is down blocks a shorter limit until it is drained, but not a runtime override', async () => {
  const cluster = await Cluster.of([AGE('90d')])
  await cluster.stop(3)
  for (const id of [1, 2]) await cluster.reload(id, [AGE('30d')])
  assert.deepEqual(cluster.ages(1, 2), [90 * DAY, 90 * DAY])
  for (const id of [1, 2]) await cluster.reload(id, [], { 'engine.retention.max_age': '60d' })
  assert.deepEqual(cluster.ages(1, 2), [60 * DAY, 60 * DAY])
  for (const id of [1, 2]) await cluster.reload(id, [AGE('30d')])
  cluster.drained.push(3)
  await cluster.pass(1000)
  assert.deepEqual(cluster.ages(1, 2), [30 * DAY, 30 * DAY])
})

test('files that differ from the start resolve to the longest retention, whichever node starts first', async () => {
  const cluster = new Cluster()
  await cluster.start(1, [AGE('1s')])
  await cluster.start(2, [])
  assert.deepEqual(cluster.ages(1, 2), [7 * DAY, 7 * DAY])
  await cluster.start(3, [])
  assert.deepEqual(cluster.ages(1, 2, 3), [7 * DAY, 7 * DAY, 7 * DAY])
  assert.deepEqual(
    [1, 2, 3].map((id) => cluster.alarm(id) !== undefined),
    [true, false, false],
  )
})

test('tables of the first node alone are not inherited', async () => {
  const cluster = new Cluster()
  await cluster.start(1, [TOPIC({ max_age: '1s' })])
  await cluster.start(2, [])
  assert.deepEqual([cluster.config(1).topic, cluster.config(2).topic], [[{ filter: 'a/#', maxAge: LIFTED }], []])
})

test('an edit of the tables suspends retention on all nodes until all have it, and keeps the replicas', async () => {
  const cluster = await Cluster.of([])
  const file = [TOPIC({ max_age: '1s', max_messages: 1, replicas: 1, store_qos0: true })]
  await cluster.reload(1, file)
  assert.deepEqual(cluster.ages(1, 2, 3), [LIFTED, LIFTED, LIFTED])
  assert.deepEqual(cluster.config(1).topic, [{ filter: 'a/#', maxAge: LIFTED, replicas: 3, storeQos0: true }])
  assert.equal(cluster.member(1).settings.isSettled, false)
  for (const id of [2, 3]) await cluster.reload(id, file)
  for (const id of [1, 2, 3]) assert.deepEqual(cluster.config(id), cluster.member(id).loaded.config)
})

test('a new engine with another archive deletes nothing and does not use that archive; its credentials may differ', async () => {
  const cluster = await Cluster.of([ARCHIVE({ max_age: '365d' })])
  await cluster.start(4, [ARCHIVE({ max_age: '365d', access_key: 'other' })])
  assert.deepEqual([cluster.alarm(4), cluster.config(4).archive[0]?.maxAge], [undefined, 365 * DAY])
  await cluster.start(5, [ARCHIVE({ max_age: '1s' })])
  assert.deepEqual([cluster.config(5).archive[0]?.maxAge, ...cluster.ages(1, 5)], [Number.POSITIVE_INFINITY, 7 * DAY, LIFTED])
  await cluster.start(6, [ARCHIVE({ max_age: '365d', bucket: 'two' })])
  assert.deepEqual(cluster.config(6).archive, [])
  assert.match(cluster.alarm(6) ?? '', /\[\[archive\]\] tables of this node differ/)
})

test('a broker follows the engines without an alarm, unless it sets another value', async () => {
  const cluster = await Cluster.of([AGE('90d'), TOPIC({ storage: 'rocksdb' })])
  await cluster.start(100, [], 'broker')
  await cluster.start(101, [AGE('1s')], 'broker')
  assert.deepEqual([...cluster.ages(100, 101), cluster.config(100).topic], [90 * DAY, 90 * DAY, cluster.config(1).topic])
  assert.deepEqual([cluster.alarm(100), /max_age is "1s"/.test(cluster.alarm(101) ?? '')], [undefined, true])
})

test('brokers that are all replaced change their own limits only after five minutes of unanimity', async () => {
  const cluster = await Cluster.of([])
  const file = (text: string) => [
    'kafka.port=9092',
    `kafka.offsets_retention=${text}`,
    `mqtt_offline_message.max_messages=${parseInt(text, 10)}`,
  ]
  const limits = (id: number) => [cluster.config(id).kafka.offsetsRetention, cluster.config(id).mqttOfflineMessage.maxMessages]
  await cluster.start(100, file('30d'), 'broker')
  await cluster.start(101, file('1d'), 'broker')
  await cluster.remove(100)
  await cluster.pass(200_000)
  assert.deepEqual(limits(101), [30 * DAY, 30])
  await cluster.pass(100_000)
  assert.deepEqual(limits(101), [DAY, 1])
})

test('a new broker that omits mqtt.shared_persistent keeps the positions of shared subscriptions', async () => {
  const cluster = await Cluster.of([])
  for (const id of [100, 101]) await cluster.start(id, ['mqtt.shared_persistent=true'], 'broker')
  await cluster.start(102, [], 'broker')
  assert.equal(cluster.config(102).mqtt.sharedPersistent, true)
  assert.match(cluster.alarm(102) ?? '', /mqtt.shared_persistent is false on this node and true in the cluster, so true applies/)
})

const ONE_REPLICA = 'engine.default_replicas=1'
const ONE_COPY = [ONE_REPLICA, 'engine.default_copies=1']

test('one copy becomes the default only when the last engine asks for it', async () => {
  const cluster = await Cluster.of([ONE_REPLICA])
  const copies = () => [1, 2, 3].map((id) => cluster.config(id).engine.defaultCopies)
  for (const id of [1, 2]) await cluster.start(id, ONE_COPY)
  assert.deepEqual(copies(), [3, 3, 3])
  await cluster.start(3, ONE_COPY)
  assert.deepEqual(copies(), [1, 1, 1])
})

test('an engine whose version lacks default_copies votes for three', async () => {
  const cluster = await Cluster.of([ONE_REPLICA])
  for (const id of [1, 2, 3]) await cluster.stop(id)
  cluster.forget('engine.default_copies')
  await cluster.start(1, ONE_COPY)
  assert.equal(cluster.config(1).engine.defaultCopies, 3)
  for (const id of [2, 3]) await cluster.start(id, ONE_COPY)
  assert.equal(cluster.config(1).engine.defaultCopies, 1)
})

test('unread messages are deleted only once every engine asks for it, and one whose version lacks the key does not', async () => {
  const DELETE = ['engine.retention.unread=delete']
  const cluster = await Cluster.of([])
  for (const id of [1, 2, 3]) await cluster.stop(id)
  cluster.forget('engine.retention.unread')
  await cluster.start(1, [])
  assert.equal(cluster.config(1).engine.retention.maxAge, 7 * DAY)
  for (const id of [1, 2]) await cluster.start(id, DELETE)
  assert.equal(cluster.config(1).engine.retention.unread, 'keep')
  await cluster.start(3, DELETE)
  assert.equal(cluster.config(1).engine.retention.unread, 'delete')
  await cluster.reload(3, [])
  assert.equal(cluster.config(1).engine.retention.unread, 'keep')
})

test('unread messages are kept while the engines disagree on their tables', async () => {
  const cluster = await Cluster.of(['engine.retention.unread=delete'])
  await cluster.reload(1, ['engine.retention.unread=delete', TOPIC({ unread: 'delete' })])
  const { engine, topic } = cluster.config(1)
  assert.deepEqual([engine.retention.unread, topic[0]?.unread], ['keep', 'keep'])
})

test('the tables of one node give no topic a single copy', async () => {
  const tables = (...rows: readonly object[]): string => `topic=${JSON.stringify(rows)}`
  const [kept, once] = [
    { filter: 'a/kept', copies: 3 },
    { filter: 'a/#', copies: 1 },
  ]
  const copiesOn = (cluster: Cluster) => cluster.config(1).topic.map(({ filter, copies }) => `${filter} ${copies}`)
  const cluster = await Cluster.of([ONE_REPLICA, tables(kept, once)])
  await cluster.reload(1, [ONE_REPLICA, tables(kept, once, { filter: 'b', copies: 1 })])
  assert.deepEqual(copiesOn(cluster), ['a/kept 3', 'a/# 1', 'b 3'])
  await cluster.reload(1, [ONE_REPLICA, tables(once)])
  assert.deepEqual([copiesOn(cluster), cluster.member(1).settings.isSettled], [['a/# 3'], false])

  const byDefault = await Cluster.of([...ONE_COPY, tables(kept)])
  await byDefault.reload(1, [...ONE_COPY, tables({ filter: 'b', copies: 1 })])
  assert.deepEqual(copiesOn(byDefault), ['b 1', 'a/kept 3'])
})

test('one copy is refused together with more than one replica', () => {
  const pathsOf = (...settings: string[]) => {
    const outcome = loadConfig({ settings })
    return outcome.kind === 'loaded'
      ? []
      : JSON.stringify(outcome)
          .match(/[\w.[\]]*copies(?=")/)
          ?.slice(0, 1)
  }
  assert.deepEqual(pathsOf('engine.default_copies=1'), ['engine.default_copies'])
  assert.deepEqual(pathsOf(TOPIC({ copies: 1 })), ['topic[0].copies'])
  assert.deepEqual(pathsOf(...ONE_COPY, TOPIC({ replicas: 3 })), [])
})

test('the file of one node never makes a tenant drop its messages', async () => {
  const file = (size: string, onFull = 'drop-oldest') => [
    `tenant=${JSON.stringify([{ name: 'acme', stored_bytes: size, on_full: onFull }])}`,
  ]
  for (const onFull of ['drop-oldest', 'reject']) {
    const cluster = await Cluster.of(file('50MiB', onFull))
    await cluster.start(4, file('1MiB'), 'broker')
    await cluster.start(1, file('2MiB'))
    await cluster.reload(2, file('2MiB'))
    assert.deepEqual(new Set(cluster.storedQuotas.splice(0)), new Set([50]))
    assert.ok(cluster.member(1).settings.isSettled)
    await cluster.reload(3, file('2MiB'))
    assert.deepEqual(new Set(cluster.storedQuotas), new Set([2]))
  }
})

test('a broker keeps the inherited tables when half of the engines omit them', async () => {
  const cluster = await Cluster.of([TOPIC({ max_age: '365d', model: 'independent' })])
  await cluster.start(100, [], 'broker')
  for (const id of [4, 5, 6]) await cluster.start(id, [])
  assert.deepEqual(cluster.config(100).topic, [{ filter: 'a/#', maxAge: LIFTED, model: 'independent' }])
})
