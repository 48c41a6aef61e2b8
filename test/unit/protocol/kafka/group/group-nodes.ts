// SPDX-License-Identifier: Apache-2.0
// Coordinators in one process, on one key-value store, with a clock that a test moves.
import assert from 'node:assert/strict'
import { must } from '#base/assert'
import { loadConfig } from '#base/config/load'
import type { KvShard } from '#contract/client/kv-client'
import type { Brokers } from '../../../../../src/protocol/kafka/cluster/brokers.ts'
import type { Api } from '../../../../../src/protocol/kafka/codec/api.ts'
import type { ReadShape, Shape, WrittenShape } from '../../../../../src/protocol/kafka/codec/field.ts'
import { WireReader } from '../../../../../src/protocol/kafka/codec/wire-reader.ts'
import { WireWriter } from '../../../../../src/protocol/kafka/codec/wire-writer.ts'
import { groupServices } from '../../../../../src/protocol/kafka/group/compose-groups.ts'
import { Coordinator, type GroupCoordinatorContext } from '../../../../../src/protocol/kafka/group/coordinator.ts'
import { OffsetRewinder } from '../../../../../src/protocol/kafka/group/offset-rewinder.ts'
import { findCoordinatorService } from '../../../../../src/protocol/kafka/group/service/find-coordinator.ts'
import type { GroupDeps } from '../../../../../src/protocol/kafka/group/service/group-deps.ts'
import { readAll } from '../../../../../src/protocol/kafka/group/store/claimed-keys.ts'
import type { Caller, Service } from '../../../../../src/protocol/kafka/service.ts'
import { GroupSettings } from '../../../../../src/protocol/kafka/topic/setting/group-settings.ts'
import type { KafkaTopic, KafkaTopics } from '../../../../../src/protocol/kafka/topic/topic.ts'
import { SimMetrics } from '../../../../sim/port/metrics.ts'
import { SimRandom } from '../../../../sim/world/random.ts'
import { HandClock } from '../../../hand-clock.ts'
import { createMetaNode, type MetaNode, NOW_MS } from '../../../meta/meta-node.ts'

export class FakeTopics implements KafkaTopics {
  readonly #topics = new Map<string, KafkaTopic>()
  readonly #followers: ((removed: readonly KafkaTopic[]) => void)[] = []
  #count = 0

  /** Replaces a topic of the same name. */
  create(name: string, partitionCount: number): void {
    const before = this.#topics.get(name)
    const rules = { batchBytesMax: 1024, isCompacted: false, hasAppendTime: false }
    this.#topics.set(name, { name, id: String(++this.#count).padStart(32, '0'), partitionCount, filter: undefined, rules })
    for (const follower of this.#followers) follower(before === undefined ? [] : [before])
  }

  byName = (name: string): KafkaTopic | undefined => this.#topics.get(name)
  byId = (id: string): KafkaTopic | undefined => this.all().find((topic) => topic.id === id)
  all = (): readonly KafkaTopic[] => [...this.#topics.values()]
  upToDate = async (): Promise<void> => {}
  watch = (changed: (removed: readonly KafkaTopic[]) => void): void => void this.#followers.push(changed)
  logOf = (): number | undefined => undefined
  createLog = (): never => assert.fail('groups create no logs')
}

/** Intercepts the transactions of a node. `run` performs one. */
export type Tap = (run: () => ReturnType<KvShard['transaction']>) => ReturnType<KvShard['transaction']>

const tapped = (kv: KvShard, tap: Tap): KvShard => ({
  transaction: (...call) => tap(() => kv.transaction(...call)),
  get: kv.get.bind(kv),
  range: kv.range.bind(kv),
  openSession: kv.openSession.bind(kv),
})

export class GroupWorld {
  readonly clock = new HandClock(NOW_MS)
  readonly topics = new FakeTopics()
  readonly epochs = { current: 0, keptAfter: (): number => 0 }
  readonly meta: MetaNode
  /** A table is opened once, so all nodes use the settings of the first. */
  groupSettings: GroupSettings | undefined

  private constructor(meta: MetaNode) {
    this.meta = meta
    this.topics.create('t', 4)
  }

  static async create(): Promise<GroupWorld> {
    return new GroupWorld(await createMetaNode())
  }

  /** Each node believes that it is the coordinator of all groups, until it is told otherwise. */
  async node(id: number, settings: readonly string[] = [], tap: Tap = (run) => run()): Promise<GroupNode> {
    const isFirst = this.groupSettings === undefined
    const node = new GroupNode(this, id, settings, tap)
    if (isFirst) await node.groupSettings.start()
    await node.side.coordinator.start()
    return node
  }

  /** Lets milliseconds pass, one by one, until the promise has settled. */
  async settle<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false
    const done = (): void => {
      isSettled = true
    }
    promise.then(done, done)
    for (let left = 5000; !isSettled; left--) {
      assert.ok(left > 0, 'the request is answered')
      await this.#turn()
    }
    return await promise
  }

  /** Jumps the clock forward, and lets the triggered work finish. */
  async pass(ms: number): Promise<void> {
    this.clock.pass(ms)
    for (let turn = 0; turn < 100; turn++) await this.#turn()
  }

  /** The only shard. */
  get shard(): KvShard {
    return this.meta.service.defaultTenant.kvShards.of('')
  }

  /** The number of keys in the root store and in the shard. */
  storedKeys(): Promise<readonly number[]> {
    const span = { gte: Buffer.from('kafka/'), lt: Buffer.from('kafka0') }
    return Promise.all([this.meta.service.kv, this.shard].map(async (kv) => (await readAll(kv, span, {})).length))
  }

  async #turn(): Promise<void> {
    await new Promise((resolve) => setImmediate(resolve))
    this.clock.endTurn()
    this.clock.pass(1)
  }
}

export class GroupNode {
  readonly side: GroupDeps
  readonly context: GroupCoordinatorContext
  readonly groupSettings: GroupSettings
  readonly metrics = new SimMetrics()
  /** Names of topics and groups that the client may not use, or an operation and a name. */
  readonly denied = new Set<string>()
  readonly #world: GroupWorld
  readonly #services: readonly Service[]
  readonly #followers: (() => void)[] = []
  readonly #caller: Caller
  readonly #live: number[]
  #picked: number

  constructor(world: GroupWorld, self: number, settings: readonly string[], tap: Tap) {
    const shard = tapped(world.shard, tap)
    this.#world = world
    this.#picked = self
    this.#live = [self]
    const loaded = loadConfig({ settings: ['kafka.initial_rebalance_delay=0s', ...settings] })
    assert.ok(loaded.kind === 'loaded')
    const logger = { log: () => {}, scope: () => logger }
    const ports = {
      clock: world.clock,
      logger,
      metrics: this.metrics,
      random: new SimRandom(self),
      crash: (error: Error) => assert.fail(error),
    }
    const brokers: Brokers = {
      self,
      clusterId: 'c',
      live: this.#live,
      workers: new Map(),
      missedAtMs: Number.NEGATIVE_INFINITY,
      check: async () => {},
      rackOf: () => undefined,
      withListener: () => brokers,
      addressesFor: () => this.#live.map((nodeId) => ({ nodeId, host: 'h', port: 1 })),
      pick: () => this.#picked,
      watch: (changed) => void this.#followers.push(changed),
    }
    const shared = { ports, config: () => loaded.config }
    world.groupSettings ??= new GroupSettings({ ...shared, tables: world.meta.service.tables })
    this.groupSettings = world.groupSettings
    this.context = {
      ...shared,
      kv: { ...tapped(world.meta.service.kv, tap), watch: (request) => world.meta.service.kv.watch(request) },
      kvShards: { of: () => shard },
      liveness: undefined,
      groupSettings: this.groupSettings,
      rewinder: new OffsetRewinder({
        topics: world.topics,
        epochs: world.epochs,
        ends: { catchUp: async () => {}, ofLog: () => assert.fail('no log is replaced') },
        shared: { offsetAt: () => assert.fail('no partition is shared') },
      }),
    }
    const coordinator = new Coordinator(this.context, brokers, world.topics, this.metrics.counter('rebalances', ''), NO_SHARES)
    this.side = {
      ports,
      coordinator,
      brokers,
      topics: world.topics,
      commits: this.metrics.counter('commits', ''),
      announceReader: async () => {},
    }
    this.#services = [...groupServices(this.side), findCoordinatorService(this.side, { nodeOf: async () => self })]
    const may = (operation: string, _type: string, name: string): boolean =>
      !this.denied.has(name) && !this.denied.has(`${operation} ${name}`)
    const permissions = { can: may, may, mayReadCopy: () => true }
    const connection = { address: '10.0.0.1', userName: undefined, listener: 'kafka', localHost: 'h', isClosed: false }
    this.#caller = {
      ...connection,
      permissions,
      scope: undefined,
      throttle: () => 0,
      whenClosed: () => () => {},
      close: () => {},
      refused: () => {},
    }
  }

  /** The live nodes, of which the first is picked for all groups. */
  sees(picked: number, ...others: readonly number[]): void {
    this.#picked = picked
    this.#live.splice(0, this.#live.length, picked, ...others)
    for (const follower of this.#followers) follower()
  }

  /** Sends a request without advancing time; see `settle`. */
  async send<Request extends Shape, Response extends Shape>(
    api: Api<Request, Response>,
    request: NoInfer<WrittenShape<Request>>,
    version = api.versions[1],
  ): Promise<ReadShape<Response>> {
    const through = <Read, Written>(
      field: { read(reader: WireReader): Read; write(writer: WireWriter, value: Written): void },
      value: Written,
    ): Read => {
      const format = { version, isFlexible: version >= (api.flexibleFrom ?? Number.POSITIVE_INFINITY) }
      const writer = Object.assign(new WireWriter(), format)
      field.write(writer, value)
      return field.read(Object.assign(new WireReader(Buffer.concat(writer.finish())), format))
    }
    const service = must(
      this.#services.find((one) => one.api.key === api.key),
      'the request is served',
    )
    const answer = await service.answer(through(api.request, request), {
      caller: this.#caller,
      version,
      clientId: 'client',
      releaseBytes: () => {},
    })
    return through(api.response, answer as WrittenShape<Response>)
  }

  call<Request extends Shape, Response extends Shape>(
    api: Api<Request, Response>,
    request: NoInfer<WrittenShape<Request>>,
    version = api.versions[1],
  ): Promise<ReadShape<Response>> {
    return this.#world.settle(this.send(api, request, version))
  }
}

const unexpected = (): Promise<never> => Promise.reject(new Error('a consumer group has no share state'))

export const NO_SHARES = {
  progressOf: unexpected,
  stateOf: unexpected,
  reset: unexpected,
  remove: unexpected,
  removeFromViews: unexpected,
}
