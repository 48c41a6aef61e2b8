// SPDX-License-Identifier: Apache-2.0
// This node's view of the cluster's connectors. Each runs on one node and fails over when that node dies.

import { type Alarms, summarize } from '#base/alarms'
import { Semaphore } from '#base/async/semaphore'
import type { Compatibility } from '#base/compatibility/compatibility'
import type { Component } from '#base/component'
import type { Config } from '#base/config/schema'
import { ignoreFailure, isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Timer } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { Ports } from '#base/port/ports'
import type { AmqpGateway } from '#contract/client/amqp-gateway'
import type { AuditFeed } from '#contract/client/audit'
import type { ClusterLiveness } from '#contract/client/cluster/cluster-liveness'
import type { ClusterTable, ClusterTables } from '#contract/client/cluster/cluster-table'
import { KEY_FILE, type SecretEntry, type StoredSecrets } from '#contract/client/cluster/stored-secrets'
import type { LogId, Position, StorageType } from '#contract/client/engine-client'
import type { KvClient } from '#contract/client/kv-client'
import type { MessageProperties } from '#contract/client/message-client'
import { notOnTrial, type Restoration } from '#contract/client/restoration'
import type { Ingest, IngestRequest } from '#contract/http/ingest'
import type { BrokerIdentity } from '#contract/record/session'
import {
  type AnnounceReader,
  type IdHistory,
  inheritedPrefix,
  loadIdentity,
  loadIdHistory,
  loadIdPrefix,
  type ShardStore,
} from '#messaging'
import { birthFiltersOf } from '#schema'
import { checkResolvedHosts } from '../definition/confinement.ts'
import {
  CONNECTIONS_TOPIC,
  type ConnectorTable,
  type Definition,
  exportsAudit,
  fileConnectors,
  filtersOf,
  needsAuthor,
  secretsOf,
} from '../definition/definition.ts'
import { type SecretStores, withoutSecrets } from '../definition/secrets.ts'
import { sinkTypeOf } from '../sink/sink-types.ts'
import type { SourceServices } from '../source/source.ts'
import { sourceTypeOf } from '../source/source-types.ts'
import { type ConnectionEvent, ConnectionEvents } from './connection-events.ts'
import { CONNECTOR_SECRETS, type ConnectorEntry, maskedKeysOf } from './connector-entries.ts'
import { configurationProblems, deliveryProblems, lagProblems, linkProblems } from './connector-health.ts'
import { ConnectorSupervisor, type SupervisorDeps } from './connector-supervisor.ts'
import { DeadLetterReader } from './dead-letter-reader.ts'
import { ConnectorHolds } from './hold/connector-holds.ts'
import type { Selection } from './hold/filter-change.ts'
import { allCursorsOf, ProgressStore, publisherOf } from './progress-store.ts'
import { purgeProgress } from './purge.ts'
import type { RetainedStore } from './retained-before.ts'
import type { RunCounters, RunServices } from './sink-run.ts'
import { BirthCoverage } from './sparkplug/birth-coverage.ts'
import { BirthStore } from './sparkplug/birth-store.ts'
import { initialProgress, offsetsAt, requireKnownStart, startsInPast } from './start-offsets.ts'

/** A connector that is to run, unless it is paused. */
export interface KnownConnector extends SecretEntry {
  readonly table: ConnectorTable
  readonly isPaused: boolean
  /** Defined in the configuration file, so the API cannot change it. */
  readonly isFileDefined: boolean
}

/** The node services that connectors depend on. */
export interface ConnectorHost {
  readonly compatibility: Compatibility
  readonly store: ShardStore
  readonly retained: RetainedStore
  readonly kv: KvClient
  readonly audit: AuditFeed
  readonly tables: ClusterTables
  readonly storedSecrets: StoredSecrets
  /** Undefined on a single node. */
  readonly liveness: ClusterLiveness | undefined
  readonly properties: {
    encode(properties: MessageProperties): Buffer
    decode(headers: Buffer): MessageProperties
  }
  /** Messages of QoS 0 are stored, too, when their topics match one of these filters. */
  storeWhole(owner: 'connectors' | 'sites', filters: readonly string[]): void
  /** Messages that match one of these filters are stored with their publisher's client id and user name. */
  storeAuthors(filters: readonly string[]): void
  /** Replaces the listener for connects and disconnects. */
  watchConnections(listener: ((event: ConnectionEvent) => void) | undefined): void
  readonly announceReader: AnnounceReader
  readonly restoration: Restoration
  readonly scopes: RunServices['scopes']
  readonly quota: RunServices['quota']
  readonly retentionIn: RunServices['retentionIn']
  readonly schemas: RunServices['schemas']
  readonly connectionsOf: SourceServices['connectionsOf']
  readonly kafka: SourceServices['kafka']
  readonly kafkaClusterId: SourceServices['kafkaClusterId']
  readonly mirrors: RunServices['mirrors']
  /** Undefined on a node that runs without AMQP. */
  readonly amqp: AmqpGateway | undefined
}

const RECONCILE_MS = 1_000
const FORGET_DELAY_MS = 10_000
/** Record buffer limits, per node and per connector. */
const BUFFERS_BYTES = 64 * 1024 * 1024
const BUFFER_BYTES_MAX = 8 * 1024 * 1024
/** The batches that all links of a node are storing. */
const INFLATED_BYTES_MAX = 64 * 1024 * 1024
/** A busy node waits up to this many reconciliations before acquiring an unowned connector, so that idle nodes go first. */
const ACQUIRE_DELAY_MAX = 3
/** A saved boot epoch above this is the start time of a standalone node, which no fence reaches. */
const BOOT_EPOCH_MAX = 2 ** 32
const EPOCHS_PER_RESTORE = 2 ** 32

export class Connectors implements Component {
  readonly name = 'connectors'
  readonly entries: ClusterTable<ConnectorEntry>
  readonly progress: ProgressStore
  readonly holds: ConnectorHolds
  readonly births: BirthCoverage
  readonly secrets: SecretStores
  /** Whether this node is a broker. */
  readonly runsHere: boolean
  readonly #host: ConnectorHost
  readonly #fileAppends = new Semaphore(1)
  readonly #inflatedBatches = new Semaphore(Number.POSITIVE_INFINITY, { bytesMax: INFLATED_BYTES_MAX })
  readonly #ports: Ports
  readonly #logger: Logger
  readonly #storage: StorageType
  readonly #supervisors = new Map<string, ConnectorSupervisor>()
  /** The incarnation of a standalone node. Its boot epoch counts as fenced in a cluster that the node's data becomes part of. */
  readonly #ownIncarnation: BrokerIdentity
  readonly #messageBytesMax: number
  readonly #counters: RunCounters
  #events: ConnectionEvents | undefined
  #file: ReturnType<typeof fileConnectors>
  #known: ReadonlyMap<string, KnownConnector> = new Map()
  #fileSelections: ReadonlyMap<string, Selection> = new Map()
  #cluster = ''
  /** Undefined unless this cluster has taken over from another. */
  #identity: string | undefined
  #idHistory: IdHistory = []
  #stopWatchingTrial: (() => void) | undefined
  #timer: Timer | undefined
  #isStarted = false
  #isStopped = false

  constructor(ports: Ports, config: Config, host: ConnectorHost) {
    this.#ports = { ...ports, disk: ports.dataDirectory?.disk ?? ports.disk }
    this.#host = host
    this.#file = fileConnectors(config)
    this.#logger = ports.logger.scope('connector')
    const { defaultStorage } = config.engine
    this.#storage = defaultStorage === 'memory' ? 'segment' : defaultStorage
    this.runsHere = config.roles.includes('broker')
    this.#ownIncarnation = { node: config.nodeId, bootEpoch: 0 }
    this.entries = host.storedSecrets.open(host.tables, CONNECTOR_SECRETS)
    this.progress = new ProgressStore(host.kv)
    this.births = new BirthCoverage(ports.clock, host.tables)
    this.holds = new ConnectorHolds({
      ports: { ...ports, logger: this.#logger },
      tables: host.tables,
      store: host.store,
      progress: this.progress,
      file: () => this.#fileSelections,
      isKnown: (name) => this.#known.has(name),
      ...this.#ownership(),
    })
    this.#messageBytesMax = config.mqtt.maxPacketSize
    const { metrics } = ports
    this.#counters = {
      written: metrics.counter('robustmq_connector_messages_total', 'Messages that connectors on this node have forwarded.'),
      deadLetters: metrics.counter('robustmq_connector_dead_letters_total', 'Messages that connectors have dead-lettered.'),
      whereErrors: metrics.counter('robustmq_connector_where_errors_total', 'Failed evaluations of the conditions of connectors.'),
      lost: metrics.counter(
        'robustmq_connector_lost_total',
        'Messages that retention removed before connectors could forward them, that were given up with a filter, or that a source could not store.',
      ),
    }
    metrics.gauge('robustmq_connectors', 'Connectors that run on this node.', () => this.#runningCount)
    metrics.gauge('robustmq_connector_lag_seconds', 'Age of the oldest message that a connector on this node has yet to forward.', () =>
      this.#lagSeconds(),
    )
    this.secrets = { disk: this.#ports.disk, environment: ports.environment, allowedHosts: ports.allowedHosts }
  }

  /** Starts before clients are served: from then on messages of QoS 0 have to be stored for connectors. */
  get definitions(): Component {
    const start = async (): Promise<void> => {
      await this.entries.watch(() => this.#changed())
      await this.holds.watch(() => this.#storageChanged())
      await this.births.watch(() => this.#storageChanged())
    }
    return { name: 'connector definitions', start, stop: async () => {} }
  }

  /** Stops after the protocols and before the engine, so that the disconnects of a shutdown are stored. */
  get connectionEvents(): Component {
    return { name: 'connection events', start: async () => {}, stop: async () => await this.#events?.stop() }
  }

  async start(): Promise<void> {
    this.#isStarted = true
    this.#stopWatchingTrial = this.#host.restoration.watch(() => this.#changed())
    this.#changed()
  }

  reload(config: Config): void {
    this.#file = fileConnectors(config)
    this.#changed()
  }

  /** All connectors by name. A definition in the cluster metadata overrides one in the file. */
  get known(): ReadonlyMap<string, KnownConnector> {
    return this.#known
  }

  /** Why no connector or link runs, if that is so. */
  get obstacle(): string | undefined {
    return this.#host.restoration.isTrial ? notOnTrial('no connector or link runs') : undefined
  }

  /** Releases this node's connectors to the other nodes. */
  async stop(): Promise<void> {
    this.#isStopped = true
    this.#stopWatchingTrial?.()
    this.#timer?.cancel()
    await Promise.all([...this.#supervisors.values()].map((supervisor) => supervisor.stop()))
  }

  /** Routes ingest requests to the named connector. */
  get ingest(): Ingest {
    const of = ({ name, caller }: IngestRequest): Ingest => {
      const found = this.#supervisors.get(name)?.ingest
      if (found !== undefined) return found
      if (caller === undefined) throw new PlatformError(ERROR_CODES.notAuthenticated, 'use an API key with the role ingest')
      const { table, isPaused } = this.#known.get(name) ?? {}
      if (sourceTypeOf(String(table?.['type']))?.isEverywhere !== true)
        throw new PlatformError(ERROR_CODES.notFound, `there is no connector '${name}' that takes messages by HTTP`)
      throw new PlatformError(
        ERROR_CODES.notReady,
        this.obstacle ?? `the connector '${name}' ${isPaused === true ? 'is paused' : 'is not ready'}`,
      )
    }
    return { admit: (request) => of(request).admit(request), take: (request, body) => of(request).take(request, body) }
  }

  /** Shown at once, whereas alarms wait. */
  warnings(): readonly string[] {
    return [...this.#problems(configurationProblems), ...this.#problems(lagProblems)]
  }

  reportAlarms(alarms: Alarms): void {
    alarms.report('connector', summarize([...this.#problems(deliveryProblems), ...this.#problems(configurationProblems)]))
    alarms.report('connector_lag', summarize(this.#problems(lagProblems)))
  }

  /** For the alarm `site_link`, which the sites of a hub share. */
  linkProblems(): readonly string[] {
    return this.#problems(linkProblems)
  }

  #problems(find: (name: string, supervisor: ConnectorSupervisor, nowMs: number) => readonly string[]): readonly string[] {
    const nowMs = this.#ports.clock.realtime()
    return [...this.#supervisors].flatMap(([name, supervisor]) => find(name, supervisor, nowMs))
  }

  /** Rejects with configInvalid if the connector is a tenant's, and one of its hosts resolves to an address that it may not reach. */
  async checkHosts(table: ConnectorTable): Promise<void> {
    const { dialer } = this.#ports.sources
    if (dialer !== undefined) await checkResolvedHosts(table, dialer)
  }

  /** Saves a new connector's start offsets before its definition is visible, so that it misses nothing published afterwards. */
  async begin(definition: Definition): Promise<void> {
    if (definition.source?.isEverywhere === true) return
    const { store, audit } = this.#host
    await requireKnownStart(store, definition)
    const progress = await initialProgress({ store, audit, services: { logger: this.#logger } }, definition)
    await this.progress.save(definition.name, 0, progress, this.#ownIncarnation)
  }

  /** Call it once a new connector's definition is stored. */
  async announce(definition: Definition): Promise<void> {
    if (startsInPast(definition)) await this.#host.announceReader(definition.filters)
  }

  /** Discards the backlog of a connector's current filters. */
  async purge(name: string, table: ConnectorTable): Promise<void> {
    const filters = filtersOf(table)
    if (filters.length === 0 || exportsAudit(table))
      throw new PlatformError(ERROR_CODES.invalid, `'${name}' reads no topics of this cluster, so it has no backlog to discard`)
    const ends = await offsetsAt({ store: this.#host.store, services: { logger: this.#logger } }, name, filters, 'latest')
    const backlog = await this.holds.estimate(name, filters)
    await purgeProgress(this.progress, name, { filters, ends, backlog })
    this.#counters.lost.add(backlog)
  }

  /** Deletes a connector's progress, births and origin marks. Marks that a log without a leader keeps are harmless. */
  async forget(name: string): Promise<void> {
    const saved = await this.progress.read(name)
    const filters = saved === undefined ? [] : allCursorsOf(saved.progress).map(({ filter }) => filter)
    const backlog = await this.holds.estimate(name, filters)
    await this.progress.remove(name)
    await this.holds.forget(name)
    if (saved === undefined) return
    if (backlog > 0) this.#logger.log('warn', 'a connector was deleted with a backlog', { connector: name, backlog })
    const births = new BirthStore(this.#host.kv, publisherOf(saved.created))
    births.clear().catch(ignoreFailure)
    // The owner may still write until its lease ends.
    this.#ports.clock.after(FORGET_DELAY_MS, () => {
      if (this.#isStopped) return
      births.clear().catch(ignoreFailure)
      this.#host.store.forgetOrigins(publisherOf(saved.created)).catch(ignoreFailure)
    })
  }

  deadLetterReader(name: string): DeadLetterReader {
    const { store, properties } = this.#host
    return new DeadLetterReader(store, (headers) => properties.decode(headers), name)
  }

  /** What the sites of a hub run with. Rejects with notReady while the metadata is unavailable. */
  async supervisorDeps(): Promise<SupervisorDeps> {
    if (this.#cluster === '') this.#cluster = await this.#loadIdPrefix()
    if (this.#cluster === '') throw new PlatformError(ERROR_CODES.notReady, 'the metadata is unavailable')
    return this.#supervisorDeps()
  }

  /** One supervisor per connector, wherever the connector runs. */
  get supervisors(): ReadonlyMap<string, ConnectorSupervisor> {
    return this.#supervisors
  }

  #changed(): void {
    const { entries } = this.entries
    const known = new Map<string, KnownConnector>()
    for (const { name, table } of this.#file)
      known.set(name, { table: this.#sameTable(name, table), isPaused: entries.get(name)?.isPaused === true, isFileDefined: true })
    for (const [name, { table, ...entry }] of entries) if (table !== undefined) known.set(name, { ...entry, table, isFileDefined: false })
    this.#known = known
    this.#fileSelections = new Map(
      [...known].flatMap(([name, { table, isFileDefined }]) =>
        isFileDefined ? [[name, { filters: filtersOf(table), settings: withoutSecrets(table, secretsOf(String(table['type']))) }]] : [],
      ),
    )
    this.#declareStorage()
    if (!this.runsHere || !this.#isStarted || this.#isStopped) return
    for (const name of known.keys())
      if (!this.#supervisors.has(name)) this.#supervisors.set(name, new ConnectorSupervisor(name, this.#supervisorDeps()))
    for (const [name, supervisor] of this.#supervisors) {
      const entry = known.get(name)
      if (entry === undefined || entry.isPaused || this.obstacle !== undefined || !this.#mayRun(entry.table)) supervisor.set(undefined)
      else if (entry.encrypted === undefined) supervisor.set(entry.table)
      else supervisor.set(undefined, `enter ${maskedKeysOf(entry.table).join(', ')} again, or bring back the ${KEY_FILE} that decrypts it`)
    }
    if (this.#hasWork) this.#scheduleReconcile(0)
  }

  #storageChanged(): void {
    this.#declareStorage()
    if (this.#supervisors.size === 0 && this.#hasWork) this.#scheduleReconcile(0)
  }

  /** Held filters count too, so that an undone edit has missed nothing. */
  #declareStorage(): void {
    const readers = [
      ...[...this.#known.values()].map(({ table }) => ({ table, filters: filtersOf(table) })),
      ...this.holds.selections.map(({ key, filters, settings }) => ({ table: this.#known.get(key)?.table ?? settings ?? {}, filters })),
    ]
    this.births.needed = readers.flatMap(({ table, filters }) => (table['decode'] === 'sparkplug' ? filters.flatMap(birthFiltersOf) : []))
    this.#host.storeWhole('connectors', [
      ...new Set(readers.flatMap(({ table, filters }) => (table['store_qos0'] === false ? [] : filters))),
      // Births have QoS 0, and are needed even if the filter selects only data.
      ...this.births.filters,
    ])
    this.#host.storeAuthors([...new Set(readers.flatMap(({ table, filters }) => (needsAuthor(table) ? filters : [])))])
    this.#host.watchConnections(readers.some(({ filters }) => filters.includes(CONNECTIONS_TOPIC)) ? this.#storeEvent : undefined)
  }

  readonly #storeEvent = (event: ConnectionEvent): void => {
    this.#events ??= new ConnectionEvents({ ...this.#ports, logger: this.#logger }, this.#host.scopes.connector, this.#counters.lost)
    this.#events.add(event)
  }

  get #hasWork(): boolean {
    const count = this.#supervisors.size + this.holds.selections.length + this.births.filters.length
    return this.runsHere && this.#isStarted && !this.#isStopped && count > 0
  }

  /** Only one process of a node writes its exports, because two connectors may append to the same file. */
  #mayRun({ type }: ConnectorTable): boolean {
    return this.#ports.dataDirectory?.isWorker !== true || sinkTypeOf(String(type))?.writesFiles !== true
  }

  /** Preserves the identity of an unchanged table, because a new object restarts the connector. */
  #sameTable(name: string, table: ConnectorTable): ConnectorTable {
    const before = this.#known.get(name)?.table
    return JSON.stringify(before) === JSON.stringify(table) ? (before as ConnectorTable) : table
  }

  /** Nothing runs while there are no connectors and no holds. */
  #scheduleReconcile(waitMs: number): void {
    this.#timer?.cancel()
    this.#timer = this.#ports.clock.after(waitMs, () => void this.#reconcileAll())
  }

  /** The next reconciliation repeats a failed attempt. */
  async coverBirths(): Promise<void> {
    await this.births.reconcile().catch(ignoreFailure)
  }

  async #reconcileAll(): Promise<void> {
    if (this.births.filters.length > 0) await this.coverBirths()
    if (this.#cluster === '') this.#cluster = await this.#loadIdPrefix()
    if (this.#cluster !== '') await Promise.all([...this.#supervisors.values()].map((supervisor) => supervisor.reconcile()))
    for (const [name, supervisor] of this.#supervisors) if (!this.#known.has(name) && !supervisor.isRunning) this.#supervisors.delete(name)
    if (!this.#isStopped) await this.holds.reconcile().catch(ignoreFailure)
    if (this.#hasWork) this.#scheduleReconcile(RECONCILE_MS)
  }

  /** Returns '' when the metadata is unavailable; the next reconciliation retries. */
  async #loadIdPrefix(): Promise<string> {
    try {
      this.#idHistory = await loadIdHistory(this.#host.kv)
      if (this.#idHistory.length > 0) this.#identity = await loadIdentity(this.#host.kv)
      return await loadIdPrefix(this.#host.kv, this.#ports.random.stream('connector ids'))
    } catch (error) {
      if (!isPlatformError(error)) throw error
      return ''
    }
  }

  #ownership(): Pick<SupervisorDeps, 'incarnation' | 'isDead'> {
    const { liveness } = this.#host
    return {
      incarnation: () => liveness?.incarnation ?? this.#ownIncarnation,
      isDead: (owner) => liveness === undefined || liveness.isFenced(owner) || owner.bootEpoch > BOOT_EPOCH_MAX,
    }
  }

  #supervisorDeps(): SupervisorDeps {
    const { store, retained, liveness, properties, scopes, quota } = this.#host
    const cluster = (): string => this.#cluster
    const identity = (): string => this.#identity ?? this.#cluster
    const frame = {
      ...properties,
      inheritedPrefix: (log: LogId, position: Position) => inheritedPrefix(this.#idHistory, log, position),
      get cluster() {
        return cluster()
      },
      get identity() {
        return identity()
      },
    }
    return {
      progress: this.progress,
      secrets: this.secrets,
      store,
      audit: this.#host.audit,
      holds: this.holds,
      announceReader: this.#host.announceReader,
      requireTables: () => this.requireTables(),
      ...this.#ownership(),
      epochBase: () => this.#idHistory.length * EPOCHS_PER_RESTORE,
      acquireDelay: () => (liveness === undefined ? 0 : Math.min(ACQUIRE_DELAY_MAX, this.#runningCount)),
      services: {
        ports: this.#ports,
        logger: this.#logger,
        store,
        retained,
        inflatedBatches: this.#inflatedBatches,
        storage: this.#storage,
        retentionIn: this.#host.retentionIn,
        fileAppends: this.#fileAppends,
        counters: this.#counters,
        frame,
        scopes,
        quota,
        schemas: this.#host.schemas,
        kv: this.#host.kv,
        isBirthCovered: this.births.covers,
        connectionsOf: this.#host.connectionsOf,
        kafka: this.#host.kafka,
        kafkaClusterId: this.#host.kafkaClusterId,
        mirrors: this.#host.mirrors,
        amqp: this.#host.amqp,
        messageBytesMax: this.#messageBytesMax,
        bufferBytes: () => Math.min(BUFFER_BYTES_MAX, BUFFERS_BYTES / Math.max(1, this.#runningCount)),
      },
    }
  }

  /** Throws configInvalid if the cluster version does not allow tables yet. */
  requireTables(): void {
    const refusal = this.#host.compatibility.refusalOf('tableFormat', 'format = "table"')
    if (refusal !== undefined) throw new PlatformError(ERROR_CODES.configInvalid, refusal)
  }

  /** Whether a connector may move to another node. */
  get failsOver(): boolean {
    return this.#host.liveness !== undefined
  }

  #lagSeconds(): number {
    const oldest = [...this.#supervisors.values()].map((supervisor) => supervisor.stats()?.oldestMs ?? Number.POSITIVE_INFINITY)
    return Math.max(0, this.#ports.clock.realtime() - Math.min(Number.POSITIVE_INFINITY, ...oldest)) / 1000
  }

  get #runningCount(): number {
    let count = 0
    for (const supervisor of this.#supervisors.values()) if (supervisor.isRunning) count++
    return count
  }
}
