// SPDX-License-Identifier: Apache-2.0
// A node's meta service, on top of the meta groups, which may run on other nodes. Each tenant reaches its data through a view.

import { assert } from '#base/assert'
import { LoopShare } from '#base/async/loop-share'
import type { Compatibility } from '#base/compatibility/compatibility'
import type { Component } from '#base/component'
import { ignoreFailure, isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { expiryTime, type Timer } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { Ports } from '#base/port/ports'
import type { CataloguedLog, LogCatalogue, LogCreation, LogDirectory } from '#contract/client/cluster/log-catalogue'
import type { KvClient } from '#contract/client/kv-client'
import type { LogCatalogueClient, RetainedWrite } from '#contract/client/meta-client'
import type { TenantMeta } from '#contract/client/tenant-meta'
import type { BrokerIdentity } from '#contract/record/session'
import { DEFAULT_TENANT, TENANT_ID_MAX, type TenantId } from '#contract/record/tenant'
import type { ClusterVersions } from '../cluster-versions.ts'
import type { MetaGroupKind } from '../codec/applied-codec.ts'
import { isRoutineKey } from '../codec/key.ts'
import { RestorationTable } from '../controller/restoration-table.ts'
import { type ProgramVersion, THIS_PROGRAM } from '../program-version.ts'
import { DataIndexes } from './duty/data-indexes.ts'
import { GarbageScans } from './duty/garbage-scans.ts'
import { IndexedGroup } from './duty/indexed-group.ts'
import { Leftovers } from './duty/leftovers.ts'
import { ExclusiveService } from './exclusive-service.ts'
import type { GroupAccess } from './group/group-access.ts'
import type { LocalGroup } from './group/local-group.ts'
import { GroupClient, type GroupClientPorts, type GroupCounters, LeaderTimeout } from './group-client.ts'
import { KvService } from './kv/kv-service.ts'
import { createKvShards } from './kv/kv-shards.ts'
import { KvTables } from './kv/kv-table.ts'
import { LogCatalogueService } from './log-catalogue-service.ts'
import { LogDirectoryService } from './log-directory-service.ts'
import { MemberService } from './member/member-service.ts'
import { NodeService, type RootMembership } from './member/node-service.ts'
import { VersionGate } from './member/version-gate.ts'
import { countAllRetained } from './retained/retained-totals.ts'
import { RetainedWriter } from './retained/retained-writer.ts'
import { SessionService } from './session-service.ts'
import { ShardGroups, type ShardSource } from './split/shard-groups.ts'
import { StoredSettings } from './tenant/stored-settings.ts'
import { type SharedServices, TenantClient, type TenantStore } from './tenant/tenant-client.ts'
import { TenantEraser } from './tenant/tenant-eraser.ts'
import { TenantKv } from './tenant/tenant-kv.ts'

/**
 * Interval for garbage-collecting expired retained messages and the state of ended sessions. The first periodic run also waits this
 * long, so that crash recovery has finished replaying.
 */
const COLLECT_INTERVAL_MS = 600_000
const LEADERSHIP_LOST: readonly unknown[] = [
  ERROR_CODES.notLeader,
  ERROR_CODES.notReady,
  ERROR_CODES.proposalDropped,
  ERROR_CODES.outcomeUnknown,
]

export interface MetaGroups extends RootMembership, ShardSource {
  readonly metadata: LocalGroup
  /** Whether this node has the duties of the data group with this ordinal. By default the group's leader has them. */
  readonly hasDuties?: (ordinal: number) => boolean
}

type MetaPorts = Pick<Ports, 'clock' | 'logger' | 'metrics' | 'probe' | 'crash'>

interface NodeServices extends SharedServices {
  readonly gate: VersionGate
  readonly restoration: RestorationTable
  readonly root: GroupClient
  readonly leaderTimeout: LeaderTimeout
  readonly shards: ShardGroups
  readonly catalogue: LogCatalogueService
  /** The whole root store. */
  readonly kv: KvService
  readonly defaultStore: TenantStore
}

export class MetaService implements LogCatalogueClient, Component {
  readonly name = 'meta'
  /** Lasts as long as the service. */
  readonly defaultTenant: TenantClient
  /** The cluster's own rows, which are stored among those of `default`. */
  readonly tables: KvTables
  readonly kv: KvClient
  readonly members: MemberService
  readonly versions: ClusterVersions
  readonly compatibility: Compatibility
  /** The node has begun to stop its components. */
  isShuttingDown = false
  readonly restoration: RestorationTable
  readonly shards: ShardGroups
  /** Used by engines in a cluster. */
  readonly logDirectory: LogDirectory
  readonly #ports: MetaPorts
  readonly #logger: Logger
  readonly #services: NodeServices
  readonly #leftovers: Leftovers
  readonly #exclusiveScans: GarbageScans
  readonly #eraser: TenantEraser
  readonly #views = new Set<TenantMeta>()
  readonly #watches: readonly { stop(): void }[]
  #state: 'new' | 'started' | 'stopping' = 'new'
  #rootWrites = 0
  #timer: Timer | undefined
  /** The garbage collection in progress. */
  #collecting: Promise<void> = Promise.resolve()

  /** The groups must serve before the service is started, and until it has stopped. */
  constructor(ports: MetaPorts, groups: MetaGroups, program: ProgramVersion = THIS_PROGRAM) {
    const services = createServices(ports, groups, program)
    this.defaultTenant = new TenantClient(services, DEFAULT_TENANT, services.defaultStore)
    this.tables = services.defaultStore.tables
    this.kv = services.defaultStore.kv
    const { root, kv, nodes, catalogue, shards, indexes } = services
    const { data, offset } = shards.routers
    this.#ports = ports
    this.#logger = services.logger
    this.#services = services
    this.shards = shards
    this.versions = nodes
    this.compatibility = nodes.compatibility
    this.restoration = services.restoration
    this.members = new MemberService(root, nodes)
    const logDirectory = new LogDirectoryService(root, catalogue, ports.crash)
    this.logDirectory = logDirectory
    this.#leftovers = new Leftovers(data, offset, new GarbageScans(indexes, 'receipts'))
    this.#exclusiveScans = new GarbageScans(indexes, 'exclusiveClaims')
    this.#eraser = new TenantEraser({ root, data, offset })
    const stop = root.signal.observeWrites((writes) => {
      if (!writes.every(({ key }) => isRoutineKey(key))) this.#rootWrites++
    })
    this.#watches = [kv, nodes, indexes, logDirectory, shards, { stop }]
    ports.metrics.gauge('robustmq_meta_retained_messages', 'Retained messages, including expired ones that are not deleted yet.', () =>
      countAllRetained(indexes),
    )
  }

  /** The key-value store with the prefixed keys of all tenants, for other nodes. */
  get kvOfAllTenants(): KvService {
    return this.#services.kv
  }

  /** Grows with every change of the local root replica, except for the heartbeats of an idle cluster. */
  get rootChanges(): number {
    return this.#rootWrites + this.#services.root.signal.replacements
  }

  get #groups(): readonly GroupClient[] {
    return [this.#services.root, ...this.shards.clients]
  }

  /** Opens a view of a tenant other than `default`. It reads and stores nothing until it is used. Views of one tenant are independent. */
  openTenant(tenant: TenantId): TenantMeta {
    checkTenant(tenant)
    const kv = new TenantKv(this.#services.kv, tenant)
    const onClose = (): void => {
      kv.close()
      this.#views.delete(view)
    }
    const view: TenantMeta = new TenantClient(this.#services, tenant, {
      kv,
      tables: new KvTables(kv, this.#ports.clock, this.#logger),
      onClose,
    })
    this.#views.add(view)
    if (this.#state === 'stopping') view.close()
    return view
  }

  /** Opens the tables and topic settings of any tenant, whether or not it runs. The caller closes them. */
  openSettings(tenant: TenantId): StoredSettings {
    return new StoredSettings(new TenantKv(this.#services.kv, tenant), this.#ports.clock, this.#logger)
  }

  /**
   * Deletes a bounded part of a tenant's data, without publishing will messages, and resolves with whether nothing is left. Any node
   * can continue after a failure. The tenant must have stopped on all nodes.
   */
  eraseTenant(tenant: TenantId): Promise<boolean> {
    checkTenant(tenant)
    return this.#eraser.erase(tenant)
  }

  async start(): Promise<void> {
    // Loading the catalogue also brings the root replica up to date.
    await this.shards.load()
    await Promise.all([this.#services.nodes.load(), this.restoration.load()])
    await Promise.all(this.#groups.map((group) => group.loadCounters()))
    await this.#collectFirst()
    this.#state = 'started'
    this.#scheduleCollection()
  }

  beginShutdown(): void {
    this.isShuttingDown = true
    for (const group of this.#groups)
      void group.stopWithoutQuorum(() =>
        this.#logger.log('warn', 'stopping without a quorum: unsaved state is recovered as after a crash', { group: group.keys.group }),
      )
  }

  async stop(): Promise<void> {
    this.#state = 'stopping'
    this.#timer?.cancel()
    for (const view of this.#views) view.close()
    this.defaultTenant.endWatches()
    for (const watch of this.#watches) watch.stop()
    await Promise.all([this.#collecting, ...this.#groups.map((group) => group.stop())])
  }

  unready(): string | undefined {
    return this.#state === 'started' ? undefined : `the meta service is ${this.#state === 'new' ? 'starting' : 'stopping'}`
  }

  /**
   * Lets `components` wait indefinitely for meta leaders during start-up, since failing would only restart the node. Returns a
   * component that restores the normal timeout and must start last.
   */
  awaitLeadersDuringStart(components: readonly Component[]): Component {
    this.#services.leaderTimeout.disable()
    for (const component of components) component.interrupt ??= () => this.interruptStart()
    return { name: 'leader timeout', start: async () => this.#services.leaderTimeout.reset(), stop: async () => {} }
  }

  /** Makes what waits for a meta leader during start-up reject. */
  interruptStart(): void {
    this.#services.leaderTimeout.abort()
    this.tables.interrupt()
  }

  /** Calls `listener` whenever this node learns of a higher cluster version. */
  watchClusterVersion(listener: (clusterVersion: number) => void): void {
    this.#services.gate.watch(listener)
  }

  /** For the engine: stores each write in the tenant that it names. */
  retain(writes: readonly RetainedWrite[]): Promise<void> {
    return this.#services.retained.retain(writes, this.#ports.clock.realtime())
  }

  registerNode(node: number, nowMs: number): Promise<BrokerIdentity> {
    return this.#services.nodes.register(node, nowMs)
  }

  /** Makes a registration that is waiting for a leader reject. */
  interruptRegistration(): void {
    this.#services.nodes.interrupt()
  }

  createLog(log: CataloguedLog): Promise<LogCreation> {
    return this.#services.catalogue.create(log)
  }

  removeLog(log: CataloguedLog): Promise<void> {
    return this.#services.catalogue.remove(log)
  }

  logs(): Promise<LogCatalogue> {
    return this.#services.catalogue.list()
  }

  #scheduleCollection(): void {
    if (this.#state === 'stopping') return
    this.#timer = this.#ports.clock.after(COLLECT_INTERVAL_MS, () => {
      this.#collecting = this.#collect()
    })
  }

  /** Covers only one page per group during start-up, which must not grow with the number of sessions. */
  async #collectLeftovers(): Promise<void> {
    const cursors = await this.#leftovers.collect(() => this.#state !== 'started')
    if (cursors > 0) this.#logger.log('info', 'removed the cursors of sessions that had ended', { sessions: cursors })
  }

  /** Losing leadership here must not fail start-up: the next leader collects instead. */
  async #collectFirst(): Promise<void> {
    try {
      await this.#collectLeftovers()
    } catch (error) {
      if (!isPlatformError(error) || !LEADERSHIP_LOST.includes(error.code)) throw error
      this.#logger.log('warn', 'cannot delete the cursors of ended sessions until the next collection', { reason: error.message })
    }
  }

  /** Collects garbage in the groups that this node leads. */
  async #collect(): Promise<void> {
    const { indexes, retained, exclusive, sessions } = this.#services
    const isStopping = (): boolean => this.#state === 'stopping'
    try {
      // A node without the broker role does not poll the groups that it has no replica of.
      await indexes.catchUp().catch(ignoreFailure)
      await this.#collectLeftovers()
      await retained.collect(expiryTime(this.#ports.clock), isStopping, this.#ports.clock)
      await this.#exclusiveScans.run((group) => sessions.storeDeferred().then(() => exclusive.collect(group, isStopping)))
    } catch (error) {
      if (!isPlatformError(error)) throw error
      if (this.#state === 'stopping') return
      this.#logger.log('warn', 'cannot delete expired metadata until the next collection', { reason: error.message })
    }
    this.#scheduleCollection()
  }
}

function checkTenant(tenant: TenantId): void {
  assert(Number.isInteger(tenant) && tenant > DEFAULT_TENANT && tenant <= TENANT_ID_MAX, 'the id is that of a tenant other than default')
}

function createServices(ports: MetaPorts, groups: MetaGroups, program: ProgramVersion): NodeServices {
  assert(groups.offset.length > 0 && groups.data.length > 0, 'there is at least one group of each kind')
  const { clock } = ports
  const logger = ports.logger.scope('meta')
  const gate = new VersionGate(program)
  const share = new LoopShare(clock)
  const leaderTimeout = new LeaderTimeout()
  const shared = { ...ports, logger, gate, share, leaderTimeout }
  const clientOf = clientFactory(ports, shared)
  const root = clientOf('metadata', groups.metadata)
  const kv = new KvService(root, groups.metadata.kv, clock)
  const defaultKv = new TenantKv(kv, DEFAULT_TENANT)
  const tables = new KvTables(defaultKv, clock, logger)
  const withIndex = (group: GroupClient, ordinal: number) => new IndexedGroup(group, () => groups.hasDuties?.(ordinal) ?? group.leads)
  const shards: ShardGroups = new ShardGroups(shared, {
    source: groups,
    tables,
    clientOf,
    onAdded: ({ kind, ordinal }, group) => kind === 'data' && indexes.add(withIndex(group, ordinal)),
  })
  const { data, offset } = shards.routers
  const indexes = new DataIndexes(data.initial.map(withIndex), clock, tables, () => root.leads)
  const sessions = new SessionService(data, offset, logger, share, clock)
  return {
    clock,
    logger,
    gate,
    share,
    leaderTimeout,
    root,
    kv,
    defaultStore: { kv: defaultKv, tables },
    shards,
    data,
    indexes,
    sessions,
    kvShards: createKvShards(offset.initial, clock),
    nodes: new NodeService(root, gate, groups, ports.crash),
    restoration: new RestorationTable(tables),
    catalogue: new LogCatalogueService(root, groups.metadata.kv),
    exclusive: new ExclusiveService(data.initial, (keys) => sessions.liveUids(keys)),
    retained: new RetainedWriter(data),
  }
}

function clientFactory({ metrics }: MetaPorts, shared: GroupClientPorts): (kind: MetaGroupKind, group: GroupAccess) => GroupClient {
  const countersOf = (kind: MetaGroupKind): GroupCounters => ({
    commands: metrics.counter('robustmq_meta_commands_total', 'Commands proposed to the meta groups.', { kind }),
    entries: metrics.counter('robustmq_meta_entries_total', 'Raft entries that the commands were packed into.', { kind }),
  })
  const counters = { offset: countersOf('offset'), data: countersOf('data'), metadata: countersOf('metadata') }
  return (kind, group) => new GroupClient(group, shared, counters[kind])
}
