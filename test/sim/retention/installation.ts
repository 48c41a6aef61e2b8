// SPDX-License-Identifier: Apache-2.0
// Whole nodes as their operator sees them: a configuration file, the admin API, and the objects in the archives.
import assert from 'node:assert/strict'
import { must } from '#base/assert'
import { loadConfig } from '#base/config/load'
import type { Config } from '#base/config/schema'
import type { Archive } from '#contract/client/pack-store'
import type { TopicTable } from '#contract/client/topic-settings-client'
import type { NodeArchives } from '../../../roles/compose/archives.ts'
import { PROTOCOLS } from '../../../roles/compose/messaging.ts'
import { parsePackName } from '../../../src/engine/archive/pack-name.ts'
import { machinesOf } from '../archive/archive-cluster.ts'
import { SimBackend } from '../archive/backend.ts'
import type { BrokerNode } from '../cluster/broker/broker-cluster.ts'
import { withSettings } from '../cluster/broker/broker-configuration.ts'
import { type AdminRequest, callRoute } from '../operation/admin-client.ts'
import { drawReplicaCluster, ReplicaCluster } from '../replica/replica-cluster.ts'
import type { Incarnation } from '../world/incarnation.ts'
import type { World } from '../world/world.ts'

export const ARCHIVES = ['cold', 'deep'] as const

const NEVER = Number.POSITIVE_INFINITY
const PACKING = {
  packBytes: 1 << 20,
  packAgeMs: 2_000,
  deleteAfterMs: 5_000,
  snapshotIntervalMs: NEVER,
  flushBytes: 1 << 20,
  flushIntervalMs: 5,
}
const STORE = { delayMs: 1, lossRatio: 0, lateRatio: 0, listLagMs: 0 }
/** The time that the nodes of a cluster take to agree on their files. */
const AGREEMENT_MS = 4_000

export interface ConfigFile {
  readonly tables: readonly TopicTable[]
  /** `max_age` by archive, and under 'default' that of `engine.retention`. Empty if omitted. */
  readonly ages: Readonly<Record<string, string>>
}

export interface Layout {
  readonly voters: number
  readonly brokers: number
  readonly tenant?: string
}

/** Undefined if a node would refuse the file. */
export function parseFile({ tables, ages }: ConfigFile): Config | undefined {
  const ageOf = (name: string) => (ages[name] ? { max_age: ages[name] } : {})
  const archive = ARCHIVES.map((name) => ({ name, type: 'directory', path: `/${name}`, ...ageOf(name) }))
  const table = { topic: tables, archive, engine: { retention: ageOf('default') } }
  const outcome = loadConfig({ file: { name: 'config.toml', text: '', table } })
  return outcome.kind === 'loaded' ? outcome.config : undefined
}

const json = (text: string): Buffer => Buffer.from(JSON.stringify(text))

export class Installation {
  readonly cluster: ReplicaCluster
  readonly layout: Layout
  readonly #backends: ReadonlyMap<string, SimBackend>
  #file: ConfigFile

  constructor(world: World, layout: Layout, file: ConfigFile) {
    this.layout = layout
    this.#file = file
    const observer = { onCall: () => 0, onRemove() {}, reached() {} }
    this.#backends = new Map(ARCHIVES.map((name) => [name, new SimBackend(world, world.random.stream(name), STORE, observer)]))
    const drawn = drawReplicaCluster(world.random.stream('nodes'), 1)
    this.cluster = new ReplicaCluster(world, {
      ...drawn,
      ...layout,
      faults: {},
      protocols: PROTOCOLS,
      settings: withSettings(drawn.settings, ['engine.default_model=shared', 'engine.intake_epoch=5s']),
      adjust: (config) => this.#configOf(config),
      archivesOf: (incarnation) => this.#archivesOf(incarnation),
    })
  }

  get file(): ConfigFile {
    return this.#file
  }

  async start(): Promise<void> {
    const { tenant } = this.layout
    await this.cluster.run.start()
    await this.#agree()
    if (tenant !== undefined) await this.request('PUT /tenants/{name}', { params: { name: tenant }, body: {} })
  }

  async reload(file: ConfigFile): Promise<void> {
    this.#file = file
    for (const node of this.cluster.serving())
      assert.deepEqual(await this.#on(node, () => node.reload(this.#configOf(must(node.program, 'the node runs').config))), [])
    await this.#agree()
  }

  /** Cuts the power of all nodes. */
  async restart(file: ConfigFile): Promise<void> {
    this.#file = file
    for (const node of this.cluster.serving()) node.crash()
    await this.cluster.run.start()
    await this.#agree()
  }

  /** Calls an admin route in the layout's tenant, on the broker-only node if there is one. */
  request<Reply>(name: string, request: AdminRequest = {}): Promise<Reply> {
    const node = must(this.cluster.serving().at(-1), 'a node serves')
    return this.#on(node, () => callRoute<Reply>(node, name, request, this.layout.tenant))
  }

  publish(topic: string, payload: string): Promise<void> {
    return this.request('POST /publish', { body: { topic, payload: json(payload), qos: 1 } })
  }

  async produce(name: string, payload: string): Promise<void> {
    await this.request('POST /kafka/topics/{name}/messages', { params: { name }, body: { payload: json(payload) } })
  }

  /** The payloads of all topics. */
  async readAll(): Promise<ReadonlySet<string>> {
    const payloads = new Set<string>()
    for (let after: string | undefined; ; ) {
      const query = { topic: '#', from: 'earliest', limit: '1000', ...(after && { after }) }
      const { data, meta } = await this.request<{ data: { payload: string }[]; meta: { next: string } }>('GET /messages', { query })
      for (const { payload } of data) payloads.add(payload)
      if (meta.next === after) return payloads
      after = meta.next
    }
  }

  /** The archives that have the payload in an object that `counts`. */
  archivesWith(payload: string, counts = (_object: string): boolean => true): readonly string[] {
    return [...this.#backends].flatMap(([name, { objects }]) =>
      [...objects].some(([object, bytes]) => bytes.includes(payload) && counts(object)) ? name : [],
    )
  }

  /** A pack that was uploaded while its series closed is an orphan. Its messages stay in the log, under the log's limits. */
  readonly isCommitted = (object: string): boolean => {
    const pack = parsePackName(object)
    if (pack === undefined) return true
    const machines = this.cluster.nodes.nodes().flatMap(({ program }) => (program === undefined ? [] : machinesOf(program)))
    return machines.some(({ log, archive }) => log === pack.log && (archive.get(pack.series)?.progress.end ?? 0) >= pack.to)
  }

  warnings(): readonly string[] {
    return this.cluster.nodes.nodes().flatMap(({ program }) => program?.engine.warnings() ?? [])
  }

  #on<Result>(node: BrokerNode, work: () => Promise<Result>): Promise<Result> {
    const { world } = this.cluster
    return world.runUntil(
      new Promise((resolve, reject) => world.schedule('client', node.incarnation, 0, () => void work().then(resolve, reject))),
    )
  }

  async #agree(): Promise<void> {
    if (this.layout.voters > 1) await this.cluster.world.runFor(AGREEMENT_MS)
  }

  #configOf(config: Config): Config {
    const { topic, archive, engine } = must(parseFile(this.#file), 'the file is valid')
    const retention = { ...config.engine.retention, maxAge: engine.retention.maxAge, checkInterval: 1_000 }
    const meta = { ...config.meta, heartbeatInterval: 200 }
    return { ...config, topic, archive, meta, engine: { ...config.engine, retention } }
  }

  #archivesOf(incarnation: Incarnation): NodeArchives {
    const stores = [...this.#backends].map(([name, backend]) => ({ name, store: backend.storeFor(incarnation), ...PACKING }))
    let all: readonly Archive[] = []
    const reload = ({ archive }: Config): void => {
      all = stores.map((store) => ({ ...store, maxAgeMs: archive.find(({ name }) => name === store.name)?.maxAge ?? NEVER }))
    }
    reload(must(parseFile(this.#file), 'the file is valid'))
    return {
      name: 'archives',
      start: async () => {},
      stop: async () => {},
      reload,
      get: (name) => all.find((archive) => archive.name === name),
      all: () => all,
      describe: () => undefined,
      conflictOf: () => undefined,
    }
  }
}
