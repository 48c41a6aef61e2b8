// SPDX-License-Identifier: Apache-2.0
// The shared subscriptions that this broker owns: their lifecycle, their records in the meta service, and their offline members.

import { must } from '#base/assert'
import { PeriodicTask } from '#base/async/periodic-task'
import { lowest } from '#base/collection/lowest'
import { ignoreFailure, isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Timer } from '#base/port/clock'
import type { Counter } from '#base/port/metrics'
import type { Random } from '#base/port/random'
import { hasWildcard } from '#base/topic-filter'
import type { LogId, Position } from '#contract/client/engine-client'
import type { MetaClient } from '#contract/client/meta-client'
import type { CachingHoldSink } from '#contract/client/retention-holds'
import type { ShareClient, ShareProgress } from '#contract/client/share-client'
import { type BrokerIdentity, type Cursor, EXPIRY_NEVER, type Session, SHARE_TENANT } from '#contract/record/session'
import { isSparkplug } from '#contract/topic/order-key'
import type { ShardStore } from '../directory/shard-store.ts'
import { type HeldRecord, type Holdings, NO_HOLDINGS } from './held-record.ts'
import { MemberParking, type OfflineSession, type ParkingMeta } from './member-parking.ts'
import type { SharedFilter } from './share-filter.ts'
import { ShareGroup, type ShareServices } from './share-group.ts'
import { reportShareHolds, type ShareHoldMeta } from './share-holds.ts'
import { createSharePolicy, type SharePolicyName } from './share-policy.ts'
import type { ShareDeletion, ShareRegistry } from './share-registry.ts'
import { heldByMembers, progressOf, readStoredShares, type StoredMember, type StoredShare, unheld } from './stored-shares.ts'

export interface ShareSettings {
  readonly sharedPolicy: SharePolicyName
  /** Delay in ms before an offline member's QoS 1 messages are requeued. Infinity waits until the session ends. */
  readonly sharedRedeliveryAfter: number
  readonly sharedPersistent: boolean
  readonly sharedGroupsMax: number
}

export type ShareMeta = ParkingMeta & ShareHoldMeta & Pick<MetaClient, 'openSession' | 'endSession' | 'sessions' | 'sharedMembers'>

export type ShareMetrics = ShareServices['metrics'] & { readonly limits: { readonly shared_groups: Pick<Counter, 'add'> } }

/** A group's record as opened by this broker. */
export interface OpenedRecord {
  readonly session: Session
  readonly cursors: readonly Cursor[]
  /** The group was just created and has no members yet. */
  readonly isNew?: boolean
}

/** The services of the groups, plus the registry's own metrics. */
export interface RegistryServices extends Omit<ShareServices, 'connectedMembers'> {
  readonly metrics: ShareMetrics
  /** Called when this broker begins to dispatch a group. */
  readonly onOpened?: (() => void) | undefined
}

interface Entry {
  readonly group: ShareGroup
  /** Resolves when the group's consumer is open. */
  opened: Promise<void>
  /** Pins that keep the group open, and how many of them are for persistent sessions. */
  pins: number
  persistentPins: number
  /** Set while the group's record is being stored. */
  persisting: Promise<void> | undefined
}

interface OfflineMember extends OfflineSession {
  timer: Timer | undefined
}

const CHECKPOINT_INTERVAL_MS = 5 * 60_000

/** A stored group with such a filter may have a cursor only in the stripe of the topic's name, and none in that of its ordering key. */
const hasTwoHashes = (filter: string): boolean => isSparkplug(filter) && !hasWildcard(filter)

const isUnused = ({ pins, group }: Entry): boolean => pins === 0 && group.memberCount === 0

const takenOver = ({ shared }: ShareGroup): PlatformError =>
  new PlatformError(ERROR_CODES.notReady, `another broker has taken over '${shared.name}'; try again`)

export class ShareGroups implements ShareRegistry {
  readonly #store: ShareClient & Pick<ShardStore, 'logs' | 'logsOf'>
  readonly #meta: ShareMeta
  readonly #services: ShareServices & Pick<RegistryServices, 'metrics' | 'onOpened'>
  readonly #random: Random
  readonly #settings: () => ShareSettings
  /** In a cluster each group has a record, by which the other brokers find it. */
  readonly #recordsAll: boolean
  readonly #byName = new Map<string, Entry>()
  readonly #byNumber = new Map<number, Entry>()
  readonly #byUid = new Map<number, ShareGroup>()
  readonly #parking: MemberParking
  readonly #checkpoints: PeriodicTask
  /** The offline members that are not parked, by session uid. */
  readonly #offline = new Map<number, OfflineMember>()
  readonly #offlineUids = new Map<string, number>()
  #identity: BrokerIdentity | undefined
  #lastNumber = 0

  constructor(
    store: ShareClient & Pick<ShardStore, 'logs' | 'logsOf'>,
    meta: ShareMeta,
    services: RegistryServices,
    random: Random,
    settings: () => ShareSettings,
    recordsAll: boolean,
  ) {
    this.#recordsAll = recordsAll
    this.#store = store
    this.#meta = meta
    this.#services = { ...services, connectedMembers: { count: 0 } }
    this.#random = random
    this.#settings = settings
    this.#parking = new MemberParking(meta, services.clock, {
      evicted: (uid) => this.returned(uid),
      emptied: ({ number }) => this.#releaseIfUnused(must(this.#byNumber.get(number), 'a tracked group exists')),
    })
    this.#checkpoints = new PeriodicTask(services.clock, CHECKPOINT_INTERVAL_MS, async () => {
      for (const group of this.#byUid.values()) group.checkpoint()
    })
  }

  get size(): number {
    return this.#byName.size
  }

  /** Members whose client is connected. */
  get memberCount(): number {
    return this.#services.connectedMembers.count
  }

  /** Up to `count` groups after a name, sorted by name. */
  page(after = '', count: number): readonly ShareGroup[] {
    const following = [...this.#byName.values()].filter(({ group }) => group.shared.name > after)
    return lowest(following, count, ({ group }) => group.shared.name).map(({ group }) => group)
  }

  owned(name: string): ShareGroup | undefined {
    return this.#byName.get(name)?.group
  }

  recount(groups: readonly ShareGroup[]): Promise<void> {
    return this.#parking.recount(groups)
  }

  /** Restores the stored groups. Call before any session is opened or ended. */
  async start(identity: BrokerIdentity): Promise<void> {
    this.#identity = identity
    const stored = await readStoredShares(this.#meta)
    await Promise.all(stored.map((share) => this.#adopt(share)))
  }

  async stop(): Promise<void> {
    this.#parking.stop()
    this.#checkpoints.stop()
    for (const { timer } of this.#offline.values()) timer?.cancel()
  }

  // ---- subscriptions

  async pin(shared: SharedFilter, persistent: boolean): Promise<ShareGroup | undefined> {
    const known = this.#byName.get(shared.name)
    // If the last stored member has ended, the subscriber must not inherit its backlog.
    if (known?.group.storedMembers !== undefined && isUnused(known)) {
      await this.recount([known.group])
      // In a cluster, only a takeover creates a group.
      if (known.group.isClosed && this.#recordsAll) return undefined
    }
    const entry = this.#byName.get(shared.name) ?? this.#create(shared)
    if (entry === undefined) return undefined
    entry.pins++
    if (persistent) entry.persistentPins++
    try {
      await entry.opened
      if (persistent || this.#recordsAll || this.#settings().sharedPersistent) await this.#persist(entry)
      return entry.group
    } catch (error) {
      this.unpin(entry.group, persistent)
      throw error
    }
  }

  /** Pins an existing group as a persistent subscription would. */
  pinExisting(group: ShareGroup): void {
    const entry = must(this.#byNumber.get(group.number), 'a pinned group exists')
    entry.pins++
    entry.persistentPins++
  }

  unpin(group: ShareGroup, persistent: boolean): void {
    const entry = this.#byNumber.get(group.number)
    // Another broker has taken it over.
    if (entry === undefined) return
    entry.pins--
    if (persistent) entry.persistentPins--
    this.#releaseIfUnused(entry)
  }

  leave(group: ShareGroup, uid: number): void {
    group.removeMember(uid)
    const entry = this.#byNumber.get(group.number)
    if (entry !== undefined) this.#releaseIfUnused(entry)
  }

  finish(number: number, log: LogId, position: Position): void {
    this.#byNumber.get(number)?.group.finish(log, position)
  }

  /** Converts a group's stored cursors to consumer progress. */
  #progressOf({ filter }: SharedFilter, cursors: readonly Cursor[]): readonly ShareProgress[] {
    const rehashed = hasTwoHashes(filter) ? this.#store.logsOf(filter).map(({ id }) => id) : []
    return progressOf(cursors, filter, this.#store.logs(), rehashed)
  }

  /** The owned group with this name. */
  named(name: string): ShareGroup | undefined {
    return this.#byName.get(name)?.group
  }

  group(number: number): ShareGroup | undefined {
    return this.#byNumber.get(number)?.group
  }

  groupOf(uid: number): ShareGroup | undefined {
    return this.#byUid.get(uid)
  }

  // ---- offline members

  left(uid: number, clientId: string, groups: ReadonlySet<ShareGroup>): void {
    if (groups.size === 0) return
    const member: OfflineMember = { clientId, groups, timer: undefined }
    // A clean start on another node may have ended the client's earlier session, whose notice is still to come.
    const earlier = this.#offlineUids.get(clientId)
    if (earlier !== undefined && earlier < uid) this.ended([earlier])
    this.#offline.set(uid, member)
    this.#offlineUids.set(clientId, uid)
    this.#parking.schedule(uid, member)
    const afterMs = this.#settings().sharedRedeliveryAfter
    const holds = [...groups].some((group) => group.held(uid).some(({ qos }) => qos === 1))
    if (!holds || afterMs === Number.POSITIVE_INFINITY) return
    member.timer = this.#services.clock.after(afterMs, () => {
      for (const group of groups) group.release(uid)
    })
  }

  returned(uid: number): readonly ShareGroup[] {
    const member = this.#offline.get(uid)
    if (member === undefined) return []
    member.timer?.cancel()
    this.#parking.cancel(uid)
    this.#offline.delete(uid)
    if (this.#offlineUids.get(member.clientId) === uid) this.#offlineUids.delete(member.clientId)
    return [...member.groups]
  }

  keepForStoredMembers(name: string): void {
    const group = this.named(name)
    if (group !== undefined) this.#parking.track(group)
  }

  /** Like `left`, but adds one group to those already registered. */
  leftGroup(group: ShareGroup, uid: number, clientId: string): void {
    this.left(uid, clientId, new Set([...this.returned(uid), group]))
  }

  /** Like `returned`, but for one group. Returns the records held for the session. */
  returnedTo(group: ShareGroup, uid: number): readonly HeldRecord[] {
    const clientId = this.offlineClientId(uid)
    if (clientId === undefined) return group.takeHeld(uid)
    const others = this.returned(uid).filter((other) => other !== group)
    this.left(uid, clientId, new Set(others))
    return group.takeHeld(uid)
  }

  /** The client id of an offline member. */
  offlineClientId(uid: number): string | undefined {
    return this.#offline.get(uid)?.clientId
  }

  /** The client ids of the offline members, by session uid. */
  get offlineMembers(): ReadonlyMap<number, { readonly clientId: string }> {
    return this.#offline
  }

  /** The session uid of an offline member. */
  offlineUid(clientId: string): number | undefined {
    return this.#offlineUids.get(clientId)
  }

  async ending(clientId: string): Promise<void> {
    const uid = this.#offlineUids.get(clientId)
    const member = uid === undefined ? undefined : this.#offline.get(uid)
    if (uid === undefined || member === undefined) return
    const groups = [...member.groups].filter((group) => group.held(uid).some(({ qos }) => qos === 2))
    for (const group of groups) group.abandon(group.held(uid).filter(({ qos }) => qos === 2))
    await Promise.all(groups.map((group) => this.#services.saver.saveNow(group)))
  }

  ended(uids: readonly number[]): void {
    for (const uid of uids) {
      for (const group of this.returned(uid)) {
        group.abandon(group.takeHeld(uid))
        this.leave(group, uid)
      }
    }
  }

  // ---- group lifecycle

  delete(name: string): ShareDeletion {
    const entry = this.#byName.get(name)
    if (entry === undefined) return 'unknown'
    if (entry.pins + entry.group.connectedCount > 0) return 'in-use'
    this.#end(entry)
    return 'deleted'
  }

  reportRetentionHolds(sink: CachingHoldSink): Promise<void> {
    return reportShareHolds(this.#meta, this.#settings().sharedPersistent, sink)
  }

  /** Whether another group fits the limit. */
  ensureCapacity(): boolean {
    if (this.#byName.size < this.#settings().sharedGroupsMax) return true
    this.#services.metrics.limits.shared_groups.add(1)
    return false
  }

  #create(shared: SharedFilter): Entry | undefined {
    if (!this.ensureCapacity()) return undefined
    const entry = this.#newEntry(shared)
    entry.opened = this.#open(entry.group, [])
    return entry
  }

  #newEntry(shared: SharedFilter): Entry {
    if (this.#lastNumber === 0) this.#checkpoints.start()
    this.#lastNumber++
    const policy = createSharePolicy(this.#settings().sharedPolicy, this.#random)
    const group = new ShareGroup(this.#lastNumber, shared, policy, this.#services)
    const entry: Entry = {
      group,
      opened: Promise.resolve(),
      pins: 0,
      persistentPins: 0,
      persisting: undefined,
    }
    this.#byName.set(shared.name, entry)
    this.#byNumber.set(group.number, entry)
    this.#services.onOpened?.()
    return entry
  }

  async #open(group: ShareGroup, progress: readonly ShareProgress[], elsewhere = NO_HOLDINGS): Promise<void> {
    const consumer = await this.#store.openShare(group.shared.filter, group, progress)
    if (!this.#byNumber.has(group.number)) {
      consumer.close()
      throw takenOver(group)
    }
    // Use the consumer's progress, which includes logs created while it was opening.
    group.exclude(elsewhere, consumer.progress())
    group.attach(consumer)
  }

  /** Ensures that the group's record and cursors are stored. */
  #persist(entry: Entry): Promise<void> {
    entry.persisting ??= this.#record(entry).finally(() => {
      entry.persisting = undefined
    })
    return entry.persisting
  }

  /** A record alone is not enough: if its first save failed, the next owner would start at the end of the logs. */
  async #record({ group }: Entry): Promise<void> {
    if (group.hasSavedCursors) return
    if (!group.stored) this.#recorded(group, (await this.#openRecord(group.shared)).session)
    await this.#services.saver.saveNow(group)
    if (group.isDisplaced || !group.stored) throw takenOver(group)
  }

  #openRecord(shared: SharedFilter): Promise<{ readonly session: Session; readonly cursors: readonly Cursor[] }> {
    return this.#meta.openSession({
      tenant: SHARE_TENANT,
      clientId: shared.name,
      owner: must(this.#identity, 'groups are opened when the broker has registered'),
      cleanStart: false,
      expirySeconds: EXPIRY_NEVER,
      will: undefined,
      nowMs: this.#services.clock.realtime(),
    })
  }

  #recorded(group: ShareGroup, session: Session): void {
    group.record = session
    this.#byUid.set(session.uid, group)
  }

  /** Deletes the group, or only its record, once it is no longer needed. */
  #releaseIfUnused(entry: Entry): void {
    const { group, persistentPins } = entry
    if (group.storedMembers !== undefined) {
      if (isUnused(entry)) this.recount([group]).catch(ignoreFailure)
      return
    }
    const { sharedPersistent } = this.#settings()
    if (isUnused(entry) && !(sharedPersistent && group.stored)) this.#end(entry)
    else if (!this.#recordsAll && !sharedPersistent && persistentPins + group.persistentCount === 0) this.#forget(group)
  }

  #end({ group }: Entry): void {
    this.#byName.delete(group.shared.name)
    this.#byNumber.delete(group.number)
    this.#forget(group)
    this.#parking.untrack(group)
    group.close()
  }

  #forget(group: ShareGroup): void {
    const { record } = group
    if (record === undefined) return
    group.record = undefined
    this.#byUid.delete(record.uid)
    this.#endRecord(record)
  }

  /** Best effort: a record without members is removed at the next start. */
  #endRecord({ tenant, clientId, uid, epoch }: Session): void {
    this.#meta.endSession({ tenant, clientId }, uid, epoch).catch((error: unknown) => {
      if (!isPlatformError(error)) throw error
      this.#services.logger.log('debug', 'the record of a shared subscription stays until the next start', {
        share: clientId,
        reason: error.message,
      })
    })
  }

  // ---- recovery

  async #adopt({ shared, record, members }: StoredShare): Promise<void> {
    const isEmpty = members.length === 0 && (await this.#meta.sharedMemberCounts([shared.name]))[0]?.total === 0
    if (isEmpty && !(this.#settings().sharedPersistent && record !== undefined)) {
      if (record !== undefined) this.#endRecord(record)
      return
    }
    const group = await this.restore(shared, await this.#openRecord(shared), members)
    // Recreate a lost record.
    if (record === undefined) await this.#services.saver.saveNow(group)
    this.unpin(group, true)
  }

  /**
   * Resumes a group from its record and pins it until `unpin`. The unparked `members` count as offline until they are added.
   * `elsewhere` is the state reported by live nodes.
   */
  async restore(
    shared: SharedFilter,
    { session, cursors, isNew = false }: OpenedRecord,
    members: readonly StoredMember[],
    elsewhere: Holdings = NO_HOLDINGS,
  ): Promise<ShareGroup> {
    const entry = this.#newEntry(shared)
    const { group } = entry
    this.pinExisting(group)
    if (!isNew) this.#parking.track(group)
    const offline = members.filter(({ uid }) => !elsewhere.uids.has(uid))
    for (const member of offline) group.markOffline(member.uid, member.qos, member.epoch)
    for (const [uid, records] of heldByMembers(offline, session.uid, elsewhere.held)) group.hold(uid, records)
    // A member's node may die before it rejoins, and the group must not be deleted as empty then.
    for (const { uid, qos } of members) if (elsewhere.uids.has(uid)) group.markOffline(uid, qos, elsewhere.epochs.get(uid))
    const progress = this.#progressOf(shared, cursors)
    entry.opened = this.#open(group, progress, elsewhere)
    try {
      await entry.opened
    } catch (error) {
      this.lose(group)
      throw error
    }
    this.#recorded(group, session)
    const held = offline.flatMap(({ uid }) => group.held(uid))
    group.abandon(unheld(progress, [...held, ...elsewhere.held, ...elsewhere.done]))
    for (const { log, position } of elsewhere.done) group.finish(log, position)
    for (const { uid, clientId } of members) this.leftGroup(group, uid, clientId)
    return group
  }

  /** Closes a group that another broker has taken over, keeping its stored record. */
  lose(group: ShareGroup): void {
    const entry = this.#byNumber.get(group.number)
    if (entry === undefined) return
    if (group.record !== undefined) this.#byUid.delete(group.record.uid)
    group.record = undefined
    this.#end(entry)
  }
}
