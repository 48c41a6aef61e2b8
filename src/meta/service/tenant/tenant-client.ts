// SPDX-License-Identifier: Apache-2.0
// Implements TenantMeta on the services that all tenants of a node share.

import type { LoopShare } from '#base/async/loop-share'
import type { Compatibility } from '#base/compatibility/compatibility'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { ExclusiveClient } from '#contract/client/exclusive-client'
import type { KvClient, KvShards } from '#contract/client/kv-client'
import type {
  CloseSessionRequest,
  Displace,
  ForeignSession,
  OpenedSession,
  OpenSessionRequest,
  ParkOutcome,
  RetainedReader,
  RetainedValue,
  RetainedWrite,
  SessionClaim,
  SessionVisitor,
  SessionWrite,
  SharedMemberCounts,
  StoredSession,
} from '#contract/client/meta-client'
import type { Restoration } from '#contract/client/restoration'
import type { TenantMeta, TenantUsage } from '#contract/client/tenant-meta'
import type { BrokerIdentity, Session, SessionKey, Subscription, Will } from '#contract/record/session'
import { DEFAULT_TENANT, type TenantId } from '#contract/record/tenant'
import type { CursorSave } from '../../command/cursor-command.ts'
import { DelayedService } from '../delayed-service.ts'
import type { DataIndexes } from '../duty/data-indexes.ts'
import { DutyService } from '../duty/duty-service.ts'
import type { ExclusiveService } from '../exclusive-service.ts'
import type { KvTables } from '../kv/kv-table.ts'
import type { NodeService } from '../member/node-service.ts'
import { RetainedService } from '../retained/retained-service.ts'
import { RetainedTotals } from '../retained/retained-totals.ts'
import type { RetainedWriter } from '../retained/retained-writer.ts'
import type { SessionService } from '../session-service.ts'
import type { GroupRouter } from '../split/group-router.ts'
import { TopicSettingsService } from '../topic-settings-service.ts'
import { tenantKvShards } from './tenant-kv.ts'
import { type TenantSessions, tenantExclusive, tenantSessions } from './tenant-sessions.ts'

/** The services of a node, which reach the data of every tenant. */
export interface SharedServices {
  readonly clock: Clock
  readonly logger: Logger
  readonly share: LoopShare
  readonly nodes: NodeService
  readonly restoration: Restoration
  readonly data: GroupRouter
  readonly indexes: DataIndexes
  readonly sessions: SessionService
  readonly exclusive: ExclusiveService
  readonly retained: RetainedWriter
  readonly kvShards: KvShards
}

/** A tenant's part of the root store. */
export interface TenantStore {
  readonly kv: KvClient
  readonly tables: KvTables
  /** Releases what the view holds besides its tables. */
  onClose?(): void
}

export class TenantClient implements TenantMeta {
  readonly tenant: TenantId
  readonly compatibility: Compatibility
  readonly restoration: Restoration
  readonly kv: KvClient
  readonly tables: KvTables
  readonly kvShards: KvShards
  readonly topicSettings: TopicSettingsService
  readonly delayed: DelayedService
  readonly duties: DutyService
  readonly exclusive: ExclusiveClient
  readonly #shared: SharedServices
  readonly #store: TenantStore
  readonly #sessions: TenantSessions
  readonly #retained: RetainedService
  readonly #totals: RetainedTotals

  constructor(shared: SharedServices, tenant: TenantId, store: TenantStore) {
    this.tenant = tenant
    this.compatibility = shared.nodes.compatibility
    this.restoration = shared.restoration
    this.#shared = shared
    this.#store = store
    this.kv = store.kv
    this.tables = store.tables
    this.kvShards = tenantKvShards(shared.kvShards, tenant)
    this.topicSettings = new TopicSettingsService(store.kv, shared.clock, shared.logger)
    this.delayed = new DelayedService(shared.indexes.initial, tenant)
    this.duties = new DutyService(shared.indexes, tenant)
    this.exclusive = tenantExclusive(shared.exclusive, tenant)
    this.#sessions = tenantSessions(shared.sessions, tenant)
    this.#totals = new RetainedTotals(shared.indexes, tenant)
    this.#retained = new RetainedService(shared.data, tenant, this.#totals, shared.share, shared.clock)
  }

  usage(): TenantUsage {
    const { indexes } = this.#shared
    return {
      sessions: indexes.sum(this.tenant, ({ offline, owners }) => owners.reduce((sum, { sessions }) => sum + sessions, offline)),
      subscriptions: indexes.sum(this.tenant, ({ subscriptions }) => subscriptions),
      retained: this.#totals.count(),
      delayed: this.delayed.count(),
    }
  }

  storedBytes(): number {
    return this.#totals.bytes() + this.#shared.indexes.sum(this.tenant, ({ rowBytes }) => rowBytes)
  }

  catchUpUsage(): Promise<void> {
    return this.#shared.indexes.catchUp()
  }

  close(): void {
    // The node keeps its own tables among those of `default`.
    if (this.tenant !== DEFAULT_TENANT) this.endWatches()
  }

  endWatches(): void {
    this.topicSettings.stop()
    this.tables.stop()
    this.duties.stop()
    this.#store.onClose?.()
  }

  registerNode(node: number, nowMs: number): Promise<BrokerIdentity> {
    return this.#shared.nodes.register(node, nowMs)
  }

  openSession(request: OpenSessionRequest, displace?: Displace): Promise<OpenedSession> {
    return this.#sessions.open(request, displace)
  }

  openOwnSession(request: OpenSessionRequest, claim: SessionClaim, displace?: Displace): Promise<OpenedSession | ForeignSession> {
    return this.#sessions.openOwn(request, claim, displace)
  }

  closeSession(request: CloseSessionRequest): Promise<SessionWrite> {
    return this.#sessions.close(request)
  }

  claimWill(key: SessionKey, uid: number, epoch: number, claims: number): Promise<number | undefined> {
    return this.#sessions.claimWill(key, uid, epoch, claims)
  }

  takeWill(key: SessionKey, uid: number, epoch: number): Promise<Will | undefined> {
    return this.#sessions.takeWill(key, uid, epoch)
  }

  endSession(key: SessionKey, uid: number, epoch: number): Promise<SessionWrite> {
    return this.#sessions.end(key, uid, epoch)
  }

  subscribe(key: SessionKey, epoch: number, subscriptions: readonly Subscription[]): Promise<SessionWrite> {
    return this.#sessions.subscribe(key, epoch, subscriptions)
  }

  unsubscribe(key: SessionKey, epoch: number, filters: readonly string[]): Promise<SessionWrite> {
    return this.#sessions.unsubscribe(key, epoch, filters)
  }

  saveCursors(saves: readonly CursorSave[]): Promise<readonly number[]> {
    return this.#sessions.saveCursors(saves)
  }

  parkSharedMember(key: SessionKey, uid: number, filters: readonly string[]): Promise<ParkOutcome> {
    return this.#sessions.park(key, uid, filters)
  }

  sharedMemberCounts(filters: readonly string[]): Promise<readonly SharedMemberCounts[]> {
    return this.#sessions.memberCounts(filters)
  }

  subscribers(after: SessionKey | undefined, count: number): Promise<readonly StoredSession[]> {
    return this.#sessions.subscribers(after, count)
  }

  scanSessions(tenant: string, visit: SessionVisitor): Promise<void> {
    return this.#sessions.scan(tenant, visit)
  }

  sessionsVersion(): Promise<string> {
    return this.#sessions.version()
  }

  sessionRecord(key: SessionKey): Promise<Session | undefined> {
    return this.#sessions.record(key)
  }

  findSession(key: SessionKey): Promise<StoredSession | undefined> {
    return this.#sessions.find(key)
  }

  sharedMembers(after: SessionKey | undefined, count: number): Promise<readonly StoredSession[]> {
    return this.#sessions.sharedMembers(after, count)
  }

  sessions(after: SessionKey | undefined, count: number): Promise<readonly Session[]> {
    return this.#sessions.list(after, count)
  }

  retain(writes: readonly RetainedWrite[]): Promise<void> {
    const { tenant } = this
    const { retained, clock } = this.#shared
    return retained.retain(
      writes.map((write) => ((write.tenant ?? DEFAULT_TENANT) === tenant ? write : { ...write, tenant })),
      clock.realtime(),
    )
  }

  async retained(filter: string, after: string | undefined, count: number, nowMs: number): Promise<readonly RetainedValue[]> {
    const read = await this.#retained.reader(filter)
    return (await read(after, count, nowMs)).values
  }

  retainedReader(filter: string): Promise<RetainedReader> {
    return this.#retained.reader(filter)
  }

  retainedCount(): number {
    return this.#totals.count()
  }

  retainedBytes(): number {
    return this.#totals.bytes()
  }

  refreshRetainedTotals(): Promise<unknown> | undefined {
    return this.#totals.refresh()
  }
}
