// SPDX-License-Identifier: Apache-2.0
// One tenant's protocol-neutral broker. It constructs the services that all protocols share, and owns security and the order of startup
// and shutdown. The broker of `default` also owns the listeners and the node's resources. It never reads a packet: protocols plug in
// through `ProtocolFactory`.

import { inTurns } from '#base/async/turns'
import type { Component } from '#base/component'
import type { ListenerSettings } from '#base/config/listener'
import type { Config } from '#base/config/schema'
import { defaultTenantConfig } from '#base/config/tenant-config'
import type { TopicRow } from '#base/config/topic-table'
import { ignoreFailure } from '#base/error'
import type { ReaderSource } from '#contract/client/message-readers'
import type { CachingHoldSink } from '#contract/client/retention-holds'
import type { RouteSource } from '#contract/http/route'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import type { PartitionedTopic, TopicPolicy } from '#contract/topic/topic-policy'
import type { TopicResolver } from '#contract/topic/topic-resolver'
import { DeferredReads, DeferredReleases, Delivery, SEQUENCE_SERVICE, SequenceTransfer, sequenceTransferService } from '#messaging'
import { type BrokerDeps, composeShared, type SchemaServices, type SessionCounts, type SharedServices } from './compose.ts'
import { ConnectionDirectory } from './connection/connection-directory.ts'
import { type Destination, HandOvers } from './connection/hand-over.ts'
import { LINK_PROTOCOL, type LinkServer } from './link/link-client.ts'
import { NodeResources } from './node-resources.ts'
import type { BrokerServices, Protocol, ProtocolFactory } from './protocol.ts'
import { ProtocolConnections } from './protocol-connections.ts'
import { ProtocolListeners } from './protocol-listeners.ts'
import { StoredSchemaCatalog } from './schema/schema-catalog.ts'
import { AccessPreviews, type AccessState } from './security/access-previews.ts'
import { AccessWarnings } from './security/access-warnings.ts'
import { BanList } from './security/ban-list.ts'
import { ManagedSecurity, mergeSecurity } from './security/managed-security.ts'
import { PermissionService } from './security/permission-service.ts'
import { type SecuritySettings, securitySettings } from './security/security-settings.ts'
import { UserService } from './security/user-service.ts'
import { brokerRoutes } from './service/admin-routes.ts'
import type { Operation } from './service/operation.ts'

export class Broker implements Component {
  readonly name = 'broker'
  readonly node: NodeResources
  readonly shared: SharedServices
  readonly schemas: SchemaServices['schemas']
  readonly guards: SchemaServices['guards']
  readonly catalog: StoredSchemaCatalog
  readonly accessPreviews: AccessPreviews
  readonly protocols: readonly Protocol[]
  readonly directory: ConnectionDirectory
  /** In start order: the configuration, the broker itself, then the components and listeners of each protocol. */
  readonly components: readonly Component[]
  /** The admin routes of the broker and of all protocols. */
  readonly routes: readonly RouteSource[]
  /** Set while this node accepts links from edges. */
  linkServer: LinkServer | undefined
  /** The readers of messages other than the protocols' clients. */
  readonly otherReaders: ReaderSource[] = []
  readonly #deps: BrokerDeps
  /** One entry for each protocol that accepts clients in this process. */
  readonly #connections: ProtocolConnections[] = []
  readonly #operation: Operation
  readonly #managedSecurity: ManagedSecurity
  readonly #accessWarnings: AccessWarnings
  /** Undefined on a single node. */
  readonly #lateSequences: DeferredReleases | undefined
  /** Undefined unless this broker starts and stops the node's resources. */
  readonly #ownNode: NodeResources | undefined
  readonly #tenantId: TenantId
  #unfollowBarrier = (): void => {}
  #config: Config
  /** The access settings at the last start or reload. */
  #reloadedAccess: AccessState | undefined

  constructor(deps: BrokerDeps, config: Config, factories: readonly ProtocolFactory[]) {
    const { ports, meta, engine, cluster, tenancy } = deps
    const logger = ports.logger.scope('broker')
    this.#deps = deps
    this.#tenantId = tenancy.kind === 'default' ? DEFAULT_TENANT : tenancy.tenant().id
    this.#config = this.#ownPartOf(config)
    if (cluster !== undefined) {
      const sequences = new DeferredReleases(engine, new SequenceTransfer(cluster), ports.clock, logger)
      cluster.server.register(
        SEQUENCE_SERVICE,
        sequenceTransferService((releases) => sequences.takeOver(releases)),
      )
      this.#lateSequences = sequences
    }
    this.node =
      tenancy.kind === 'default'
        ? new NodeResources({ ...deps, engine: tenancy.engine, liveness: cluster?.liveness }, config)
        : tenancy.node
    this.#ownNode = tenancy.kind === 'default' ? this.node : undefined
    this.#accessWarnings = new AccessWarnings(ports.logger.scope('security'), tenancy.kind === 'default')
    const awaitOthers = (): Promise<void> => deps.barrier.awaitOthers(this.#tenantId, meta.tables)
    this.#managedSecurity = new ManagedSecurity(meta.tables, deps.secrets, ports.clock, () => this.#applySecurity(), awaitOthers)
    if (this.#ownNode !== undefined) this.node.security.hasSignatureLogins = () => this.#managedSecurity.hasSignatureLogins
    const { shared, operation, schemas, guards } = composeShared(deps, () => this.#config, {
      logger,
      node: this.node,
      memoryBudget: this.#ownNode?.memoryBudget ?? this.node.memoryBudget.forTenant(),
      producerSequences: this.#lateSequences ?? engine,
      sessionCounts: { connected: () => this.#countSessions('connected'), offline: () => this.#countSessions('offline') },
    })
    this.shared = shared
    shared.scopes.security.catchUpUser = (userName) => this.#managedSecurity.catchUpUser(userName)
    this.schemas = schemas
    this.guards = guards
    this.catalog = new StoredSchemaCatalog(schemas, (topic) => shared.messaging.router.schemaOf(topic))
    this.#operation = operation
    engine.attach(new Delivery(shared.messaging.table, shared.messaging.fanOut, ports.clock, new DeferredReads(ports, engine)))

    const handOvers = tenancy.kind === 'default' ? new HandOvers(tenancy.destinations, shared.network.connections) : undefined
    const access = this.#securityServices()
    this.accessPreviews = access.accessPreviews
    const services = {
      ...deps,
      ...access,
      shared,
      node: this.node,
      handOvers,
      config: () => this.#config,
      linkServer: () => this.linkServer,
    }
    this.protocols = factories.map((create) => create(services))
    const componentsOf = (protocol: Protocol): readonly Component[] => {
      const { components, frontend } = protocol
      if (frontend === undefined) return components
      const connections = new ProtocolConnections(services, protocol, frontend)
      this.#connections.push(connections)
      return [...components, tenancy.kind === 'default' ? new ProtocolListeners(services, connections, frontend) : connections]
    }
    this.components = [this.#configuration(), this, ...this.protocols.flatMap(componentsOf)]
    const names = this.protocols.map(({ name }) => name)
    const inspectors = new Map(this.protocols.flatMap(({ name, inspector }) => (inspector ? [[name, inspector] as const] : [])))
    this.directory = new ConnectionDirectory(deps.nodes, 'connections', shared.network.connections, names, inspectors)
    this.routes = [
      ...brokerRoutes(services, this, this.protocols, this.otherReaders, this.directory),
      ...this.protocols.flatMap(({ routes }) => routes),
    ]
  }

  async start(): Promise<void> {
    const { meta, barrier } = this.#deps
    const { delayed, shares } = this.shared.messaging
    this.#unfollowBarrier = barrier.follow(this.#tenantId, { tables: meta.tables, applied: () => this.#managedSecurity.applyPending() })
    await this.schemas.start()
    this.node.evictors.add(this.#evictClients)
    await this.#ownNode?.register()
    // Delayed messages that are already due are authorized against these users and rules.
    await this.#managedSecurity.start()
    if (this.#ownNode === undefined) this.node.security.watchers.add(this.#applyAddressBans)
    await this.#managedSecurity.applyNow()
    this.#reloadedAccess = this.accessPreviews.state
    this.shared.scopes.deferredPermissions.start()
    await meta.duties.start()
    await delayed.start()
    await shares.start(this.node.identity())
    await this.#ownNode?.startAlarms()
    this.#operation.start()
  }

  async reload(config: Config): Promise<void> {
    this.shared.messaging.delayed.setLimits(config.mqtt)
    this.#ownNode?.reload(config)
    this.#operation.reload(config)
    this.#warnOfMissedRules()
    await this.#managedSecurity.applyNow()
    const before = this.#reloadedAccess
    this.#reloadedAccess = this.accessPreviews.state
    if (before !== undefined && config.roles.includes('broker')) void this.#logAccessEffects(before)
  }

  async stop(): Promise<void> {
    const { deadlines, memoryBudget } = this.shared.network
    const { delayed, shares, publisher } = this.shared.messaging
    const { security } = this.shared.scopes
    await this.shared.moves.stop()
    if (this.#ownNode === undefined) {
      this.node.evictors.delete(this.#evictClients)
      memoryBudget.stop()
    } else this.#ownNode.stop()
    this.#operation.stop()
    this.shared.observers.sharedBacklogs.stop()
    this.shared.observers.backlogs.stop()
    this.node.security.watchers.delete(this.#applyAddressBans)
    this.#unfollowBarrier()
    this.#managedSecurity.stop()
    deadlines.stop()
    await publisher.stopLingering()
    await delayed.stop()
    await shares.stop()
    await this.#ownNode?.telemetry?.exporter.close()
    await this.#lateSequences?.stop()
    security.close()
  }

  /** Whether the cluster says who may connect: it stores users or tenants, or refuses anonymous clients. Valid once started. */
  get hasStoredLogins(): boolean {
    const { users, refusesAnonymousPermanently } = this.#managedSecurity
    return users.entries.size > 0 || refusesAnonymousPermanently || this.shared.scopes.security.claims.hasOtherTenants
  }

  /** Where a connection goes that the listener of `default` has accepted for this tenant. */
  destinationOf(listener: ListenerSettings): Destination | undefined {
    return this.#connections.map((protocol) => protocol.destinationOf(listener)).find(Boolean)
  }

  /** Names the topics whose messages cannot be validated, and a user of the file who cannot log in. */
  warnings(): readonly string[] {
    const { claims } = this.shared.scopes.security
    const users = claims.hasOtherTenants ? this.#config.security.users : []
    const shadowed = users.find(({ userName }) => claims.shadowingTenant(userName) !== undefined)
    const ofUsers = shadowed && `the user '${shadowed.userName}' of [[security.users]] cannot log in: the name begins with that of a tenant`
    return ofUsers === undefined ? this.guards.warnings() : [...this.guards.warnings(), ofUsers]
  }

  /** Applies topic settings to everything that is published from now on. */
  setTopics(topics: TopicResolver): void {
    this.guards.setTopics(topics)
    this.shared.messaging.router.setTopics(topics)
    this.shared.messaging.views.setTopicRows(topics.rows)
    for (const protocol of this.protocols) protocol.setTopics?.(topics)
    this.#warnOfMissedRules()
  }

  partitionedTopics(): readonly PartitionedTopic[] {
    return this.protocols.flatMap((protocol) => protocol.partitionedTopics?.() ?? [])
  }

  /** Returns an error message if the topic settings refer to an unknown or unusable schema, or do not suit a protocol's topic. */
  validateTopic(table: TopicRow, policy: TopicPolicy): string | undefined {
    const { schema } = table
    const obstacle =
      (schema === undefined ? undefined : this.schemas.obstacleToUse(schema)) ?? this.shared.messaging.views.conflictWith(table)
    if (obstacle !== undefined) return obstacle
    return this.protocols.map((protocol) => protocol.validateTopic?.(table, policy)).find((problem) => problem !== undefined)
  }

  /** Reports the records that shared subscriptions and the consumers of each protocol still need. */
  async reportRetentionHolds(sink: CachingHoldSink): Promise<void> {
    await this.shared.messaging.shares.reportRetentionHolds?.(sink)
    for (const protocol of this.protocols) await protocol.reportRetentionHolds?.(sink)
  }

  /** Another tenant's broker is given only its own part. */
  #ownPartOf(config: Config): Config {
    return this.#deps.tenancy.kind === 'default' ? defaultTenantConfig(config) : config
  }

  #securityServices(): Pick<BrokerServices, 'managedSecurity' | 'users' | 'permissions' | 'accessPreviews'> {
    const { ports, meta } = this.#deps
    const managed = this.#managedSecurity
    const permissions = new PermissionService(managed)
    const settings = () => this.#fileSecurity()
    const hasOtherLogins = () => this.shared.scopes.security.hasOtherLogins
    const { claims } = this.shared.scopes.security
    const { hasSignatureLogins } = this.node.security
    const users = new UserService({ ports, managed, permissions, settings, hasOtherLogins, hasSignatureLogins, claims })
    const accessPreviews = new AccessPreviews({
      clock: ports.clock,
      meta,
      users,
      managed,
      security: this.shared.scopes.security,
      config: () => this.#config,
      settingsOf: (config, isSet) => this.#fileSecurity(config, isSet),
      checkers: () => this.protocols.flatMap(({ accessChecker }) => accessChecker ?? []),
    })
    return { managedSecurity: managed, permissions, users, accessPreviews }
  }

  /** A component of its own, so that a cluster's settings are in place when the broker starts and recovers shared subscriptions. */
  #configuration(): Component {
    const reload = (config: Config): void => {
      this.#config = this.#ownPartOf(config)
      this.shared.scopes.reload(config)
      this.shared.messaging.views.setConfig(this.#config)
    }
    return { name: 'broker configuration', start: async () => {}, stop: async () => {}, reload }
  }

  /** The settings of the configuration alone. A tenant does not inherit security.allow_anonymous. */
  #fileSecurity(config = this.#config, isSet = this.#deps.isSet): SecuritySettings {
    const isAnonymousSet = this.#deps.tenancy.kind === 'default' && isSet('security.allow_anonymous')
    const isAclDefaultSet = isSet('security.acl_default')
    return securitySettings(config, this.shared.scopes.security.claims.own, { isAnonymousSet, isAclDefaultSet })
  }

  /** A reload has nobody to answer to. */
  async #logAccessEffects(before: AccessState): Promise<void> {
    const after = this.accessPreviews.state
    const logger = this.#deps.ports.logger.scope('security')
    for (const { kind, message } of await this.accessPreviews.between({ ...before, stored: after.stored }, after))
      logger.log('warn', message, { effect: kind })
  }

  /** Applies the users, ACL rules and bans of the configuration file together with those stored in the cluster. */
  async #applySecurity(): Promise<void> {
    const { security } = this.shared.scopes
    const { connections } = this.shared.network
    const own = [...this.#managedSecurity.bans.entries.values()]
    const ofTenants = this.#ownNode?.security.setBans(own)
    const bans = this.#ownNode === undefined ? [...own, ...this.node.security.addressBans] : own
    security.setBans(new BanList(bans))
    this.#managedSecurity.reconcileAnonymous(this.#fileSecurity()).catch(ignoreFailure)
    const settings = mergeSecurity(this.#fileSecurity(), this.#managedSecurity.stored)
    this.#accessWarnings.update(this.#config, settings, this.#managedSecurity.users.entries)
    const hasChanged = await security.reload(settings)
    if (hasChanged || bans.length > 0) await connections.reauthorizeAll()
    await ofTenants
  }

  readonly #applyAddressBans = (): Promise<void> => this.#managedSecurity.applyNow()

  /** Clients without a session do not depend on this incarnation, so they stay unless the node is isolated from the quorum. */
  readonly #evictClients = async (): Promise<void> => {
    const { ports, cluster } = this.#deps
    const affected = this.protocols.filter(({ sessions }) => sessions !== undefined || cluster?.liveness.isIsolated === true)
    const connections = [...affected.map(({ name }) => name), LINK_PROTOCOL].flatMap((name) => this.shared.network.connections.list(name))
    await inTurns(ports.clock, connections, (connection) => connection.evict('failover'))
  }

  #warnOfMissedRules(): void {
    const open = this.protocols.flatMap(({ name, frontend }) => (frontend === undefined || frontend.endpoints.length === 0 ? [] : name))
    this.shared.scopes.warnOfMissedRules(open)
  }

  #countSessions(state: keyof SessionCounts): number {
    return this.protocols.reduce((sum, { sessions }) => sum + (sessions?.[state]() ?? 0), 0)
  }
}
