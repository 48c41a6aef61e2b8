// SPDX-License-Identifier: Apache-2.0
// A cluster in which one node is configured to retain less than the others, from its first start or from a restart on. Under the usual
// faults no record may be lost and no log may lose a voter. Then all nodes get a short retention, which must take effect.
import type { Config } from '#base/config/schema'
import type { EngineClient, LogId } from '#contract/client/engine-client'
import { GROUP } from '../../../roles/wiring/group-ids.ts'
import { ArchiveCluster, rowOf } from '../archive/archive-cluster.ts'
import { type ArchiveConfiguration, drawArchiveConfiguration, type PlacedTopic } from '../archive/archive-configuration.ts'
import { Calls } from '../archive/calls.ts'
import { Ledger } from '../archive/ledger.ts'
import { ArchiveViolation } from '../archive/violation.ts'
import { append } from '../archive/workload.ts'
import { withSettings } from '../cluster/broker/broker-configuration.ts'
import { fixedCluster } from '../cluster/broker/fixed-cluster.ts'
import { ClusterFaults } from '../cluster/cluster-faults.ts'
import type { LogCollector } from '../port/logger.ts'
import { scenarioIn } from '../scenario.ts'
import type { SeedOptions } from '../seed-runner.ts'
import type { SimRandom } from '../world/random.ts'
import { World } from '../world/world.ts'

const REPLICAS = 3
const SHORT_MS = 1_000
const FAULTS_MS = 12_000
const CALM_MS = 4_000
const READ_BYTES = 1 << 20

const TOPICS: readonly PlacedTopic[] = [
  { name: 'plain/segment', storage: 'segment', model: 'shared' },
  { name: 'plain/rocksdb', storage: 'rocksdb', model: 'shared' },
  { name: 'plain/own', storage: 'segment', model: 'independent' },
]

const withRetention = (config: Config, limits: Partial<Config['engine']['retention']>): Config => ({
  ...config,
  engine: { ...config.engine, retention: { ...config.engine.retention, ...limits } },
})

const withTable = (config: Config, table: Readonly<Record<string, string | number>>): Config => ({
  ...config,
  topic: [rowOf({ filter: 'plain/#', ...table })],
})

const MISTAKES = {
  'engine.retention.max_age': (config: Config) => withRetention(config, { maxAge: SHORT_MS }),
  'engine.retention.max_bytes': (config: Config) => withRetention(config, { maxBytes: 1024 }),
  'engine.default_replicas': (config: Config) => ({ ...config, engine: { ...config.engine, defaultReplicas: 1 } }),
  'topic.max_age': (config: Config) => withTable(config, { max_age: `${SHORT_MS}ms` }),
  'topic.max_bytes': (config: Config) => withTable(config, { max_bytes: '1KiB' }),
  'topic.replicas': (config: Config) => withTable(config, { replicas: 1 }),
} satisfies Record<string, (config: Config) => Config>

/** Three nodes without faults, which begin with equal files. */
const SCENARIOS: Readonly<Record<string, keyof typeof MISTAKES>> = {
  'one node restarts with a short retention': 'engine.retention.max_age',
  'one node restarts with a table that limits the size': 'topic.max_bytes',
}

export class SettingsSimulation {
  static readonly scenarios = Object.keys(SCENARIOS)
  readonly world: World
  readonly log: LogCollector
  readonly configuration: ArchiveConfiguration
  readonly #cluster: ArchiveCluster
  readonly #calls: Calls
  readonly #ledger: Ledger
  readonly #random: SimRandom
  readonly #mistake: keyof typeof MISTAKES
  readonly #oddNode: number
  /** Which files the nodes read at their next start. */
  #files: 'equal' | 'one differs' | 'all short'

  constructor({ seed, scenario, recording = false }: SeedOptions) {
    this.world = new World({ seed, recording })
    const random = this.world.random.stream('settings')
    this.#random = random
    const fixed = scenarioIn(SCENARIOS, scenario)
    this.#mistake = fixed ?? random.pick(Object.keys(MISTAKES) as (keyof typeof MISTAKES)[])
    this.#files = fixed === undefined ? random.pick(['equal', 'one differs'] as const) : 'equal'
    const drawn = drawConfiguration(this.world.random.stream('settings configuration'), (config) => this.#fileOf(config))
    this.configuration = fixed === undefined ? drawn : { ...drawn, cluster: fixedCluster(drawn.cluster, REPLICAS) }
    this.#oddNode = random.range(1, this.configuration.cluster.voters)
    this.#cluster = new ArchiveCluster(this.world, this.configuration)
    this.log = this.#cluster.log
    this.#calls = new Calls(this.#cluster)
    this.#ledger = new Ledger(() => this.#cluster.realtimeMs, false)
  }

  /** Resolves with the probes reached, and throws on a violation. */
  async run(): Promise<ReadonlyMap<string, number>> {
    const cluster = this.#cluster
    cluster.probe.reached(`settings.${this.#mistake}`)
    await cluster.allServe()
    await this.#runFaults()
    // A restart makes every read come from the disk.
    await this.#restartAll()
    await this.world.runFor(CALM_MS)
    await this.#onAllNodes('all records are read', (engine, who) => this.#readAll(engine, who))
    this.#checkVoters()
    this.#files = 'all short'
    await this.#restartAll()
    await this.#onAllNodes('the agreed retention acts', async (engine) =>
      this.#ledger.logs.every((log) => engine.extent(log).first >= this.#ledger.recordsOf(log).length),
    )
    return cluster.probe.counts()
  }

  #fileOf(config: Config): Config {
    if (this.#files === 'all short') return withRetention(config, { maxAge: SHORT_MS })
    return this.#files === 'one differs' && config.nodeId === this.#oddNode ? MISTAKES[this.#mistake](config) : config
  }

  async #runFaults(): Promise<void> {
    const { world, configuration } = this
    const cluster = this.#cluster
    const random = this.#random
    this.#calls.repeat('an append', random, { everyMs: 60, atOnce: 8 }, async ({ engine }) => {
      const { name, storage, model } = random.pick(TOPICS)
      await append(engine.defaultTenant, this.#ledger, engine.defaultTenant.logOf(storage, name, model), [this.#ledger.send(name, 400)])
    })
    this.#calls.repeat(
      'a read',
      random,
      { everyMs: 1_000, atOnce: 1 },
      async ({ engine }, who) => void (await this.#readAll(engine.defaultTenant, who)),
    )
    cluster.disturb()
    const faults = new ClusterFaults(cluster.nodes, world.random.stream('faults'), configuration.cluster.faults)
    await world.runFor(FAULTS_MS / 3)
    if (this.#files === 'equal') cluster.nodes.nodes()[this.#oddNode - 1]?.kill()
    this.#files = 'one differs'
    await world.runFor((2 * FAULTS_MS) / 3)
    faults.stop()
    this.#calls.stop()
    cluster.heal()
    await cluster.allServe()
    await cluster.until('all calls end', () => this.#calls.waiting)
  }

  async #restartAll(): Promise<void> {
    for (const node of this.#cluster.nodes.nodes()) node.crash()
    await this.#cluster.allServe()
  }

  /** Resolves with whether every acknowledged record was passed. The ledger throws if one is missing. */
  async #readAll(engine: EngineClient, who: string): Promise<boolean> {
    let isComplete = true
    for (const log of this.#ledger.logs) {
      const acknowledged = this.#ledger.recordsOf(log).length
      if (!engine.logs().some(({ id }) => id === log) || (await this.#read(engine, who, log)) < acknowledged) isComplete = false
    }
    return isComplete
  }

  async #read(engine: EngineClient, who: string, log: LogId): Promise<number> {
    for (let from = 0; ; ) {
      const request = { log, from, filters: ['plain/#'], bytesMax: READ_BYTES }
      const result = await engine.read(request)
      this.#ledger.checkRead(who, request, result, undefined)
      if (result.atEnd || result.next >= engine.extent(log).end) return result.next
      from = result.next
    }
  }

  #checkVoters(): void {
    for (const { program } of this.#cluster.nodes.nodes())
      for (const { id, role, conf } of program?.host.groups() ?? [])
        if (role === 'leader' && this.#ledger.logs.includes(id - GROUP.log) && conf.voters.length < REPLICAS)
          throw new ArchiveViolation('lost', `group ${id} has only the voters ${conf.voters}`)
  }

  /** Retries `work` until it has resolved with true on every node. */
  #onAllNodes(what: string, work: (engine: EngineClient, who: string) => Promise<boolean>): Promise<void> {
    const left = new Set(this.#cluster.nodes.nodes())
    return this.#cluster.until(what, () => {
      if (this.#calls.waiting.length === 0)
        for (const node of left)
          if (node.serving)
            this.#calls.make(what, node, async ({ engine }, who) => void ((await work(engine.defaultTenant, who)) && left.delete(node)))
      return [...left].map(({ id }) => `node ${id}`)
    })
  }
}

/** Three nodes, or four between which replicas move, that keep records for an hour. */
function drawConfiguration(random: SimRandom, adjust: (config: Config) => Config): ArchiveConfiguration {
  const drawn = drawArchiveConfiguration(random)
  const voters = Math.max(REPLICAS, drawn.cluster.voters)
  const settings = withSettings(drawn.cluster.settings, ['engine.stripes=1', `engine.default_replicas=${REPLICAS}`])
  return {
    ...drawn,
    cluster: { ...drawn.cluster, voters, protocols: [], brokers: 0, settings, adjust },
    sizes: { ...drawn.sizes, retentionMs: 3_600_000, diskBytes: undefined },
    tables: random.pick([[], [{ filter: 'other/#', max_age: '1h' }]]),
  }
}
