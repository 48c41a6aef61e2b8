// SPDX-License-Identifier: Apache-2.0
// Shared subscriptions in a cluster. Each group is dispatched by one broker, the owner of its record in the meta service; other
// brokers register their members there. If the owner fails, a broker with members takes over.

import { sleep } from '#base/async/sleep'
import { hasExpired } from '#base/clock-correction'
import { ignoreFailure, isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { type Clock, expiryTime, type Timer } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { ClusterLiveness } from '#contract/client/cluster/cluster-liveness'
import type { RpcClient, RpcServer } from '#contract/client/cluster/rpc'
import type { LogId, Position } from '#contract/client/engine-client'
import type { MetaClient } from '#contract/client/meta-client'
import type { CachingHoldSink } from '#contract/client/retention-holds'
import { type BrokerIdentity, EXPIRY_NEVER, type Session, SHARE_TENANT } from '#contract/record/session'
import type { Holdings, SessionEpoch } from '../held-record.ts'
import { parseShared, type SharedFilter } from '../share-filter.ts'
import type { JoinedGroup, ShareGroup } from '../share-group.ts'
import type { RegistryServices, ShareGroups } from '../share-groups.ts'
import type { ShareDeletion, ShareRegistry, Subscribed } from '../share-registry.ts'
import { ClusterGroup, type ClusterGroupDeps } from './cluster-group.ts'
import { DispatchClientPool } from './dispatch-client-pool.ts'
import { DispatchServer } from './dispatch-server.ts'
import { type Dispatcher, LocalDispatcher } from './dispatcher.ts'
import { endedMembers } from './ended-members.ts'
import { ShareOwners } from './share-owners.ts'
import { EMPTY_STATE, type HoldingsReport, holdingsHandler, ShareRecovery, withoutSessions } from './share-recovery.ts'
import { SHARE_METHOD, SHARE_SERVICE } from './share-wire.ts'
import { WireNumbers } from './wire-numbers.ts'

/** The cluster services that shared subscriptions need. */
export interface ClusterShareDeps {
  readonly liveness: ClusterLiveness
  readonly server: RpcServer
  readonly client: Pick<RpcClient, 'unary' | 'duplex'>
  /** The current ids of the other nodes. */
  readonly others: () => readonly number[]
}

type ClusterMeta = Pick<
  MetaClient,
  'openOwnSession' | 'closeSession' | 'sessions' | 'sharedMembers' | 'sessionRecord' | 'saveCursors' | 'duties'
>

const RETRY_MS = 50
/** How long a subscriber waits for a dispatcher. */
const FIND_TIMEOUT_MS = 15_000
/** Grace period in which only brokers with members take over an ownerless group. */
const ORPHANED_MS = 3_000

export class ClusterShares implements ShareRegistry, ClusterGroupDeps {
  readonly connectedMembers = { count: 0 }
  readonly memberNumbers: WireNumbers
  readonly #shares: ShareGroups
  readonly #meta: ClusterMeta
  readonly #services: RegistryServices
  readonly #deps: ClusterShareDeps
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #owners: ShareOwners
  readonly #server: DispatchServer
  readonly #clients: DispatchClientPool
  readonly #recovery: ShareRecovery
  readonly #byName = new Map<string, ClusterGroup>()
  readonly #byNumber = new Map<number, ClusterGroup>()
  readonly #byUid = new Map<number, ClusterGroup>()
  readonly #finding = new Map<ClusterGroup, Promise<Dispatcher>>()
  /** The owner and record epoch under which each remote dispatcher was joined. */
  readonly #joined = new WeakMap<Dispatcher, { readonly owner: BrokerIdentity; readonly epoch: number }>()
  /** Groups that this broker is taking over. */
  readonly #taking = new Set<string>()
  /** Groups whose ownership this broker is releasing. */
  readonly #disowning = new Set<string>()
  /** Groups whose first save after a takeover failed. The takeover's pin keeps them open until a dispatcher has its own. */
  readonly #awaitingDispatcher = new WeakSet<ShareGroup>()
  /** The groups recalled by each resuming session, by uid. */
  readonly #recalled = new Map<number, Set<ClusterGroup>>()
  readonly #groupNumbers: WireNumbers
  #orphanTimer: Timer | undefined
  #isStarted = false
  #isStopped = false

  /** `shares` holds the groups that this broker owns. */
  constructor(shares: ShareGroups, meta: ClusterMeta, services: RegistryServices, deps: ClusterShareDeps, counterStart: number) {
    const { clock, logger, saver } = services
    const { liveness, client, server, others } = deps
    this.#shares = shares
    this.#meta = meta
    this.#services = services
    this.#deps = deps
    this.#clock = clock
    this.#logger = logger
    this.memberNumbers = new WireNumbers(counterStart)
    this.#groupNumbers = new WireNumbers(counterStart)
    this.#owners = new ShareOwners(meta, liveness)
    const isTaking = (name: string): boolean => this.#taking.has(name)
    this.#server = new DispatchServer({ shares, saver, clock, liveness, isTaking, missed: (name) => void this.#disown(name) })
    this.#clients = new DispatchClientPool(client, clock, () => liveness.incarnation, others)
    this.#recovery = new ShareRecovery(meta, deps, clock, logger)
    const holdings = holdingsHandler(
      () => liveness.incarnation,
      (name) => this.#reportToNewOwner(name),
    )
    server.register(SHARE_SERVICE, {
      unary: new Map([
        [SHARE_METHOD.holdings as string, holdings],
        [SHARE_METHOD.reach, this.#clients.handleProbe],
      ]),
      serverStream: new Map(),
      duplex: new Map([[SHARE_METHOD.dispatch, this.#server.serve]]),
    })
  }

  get size(): number {
    return this.#shares.size
  }

  get memberCount(): number {
    return this.connectedMembers.count
  }

  page(after: string | undefined, count: number): readonly ShareGroup[] {
    return this.#shares.page(after, count)
  }

  owned(name: string): ShareGroup | undefined {
    return this.#shares.owned(name)
  }

  recount(groups: readonly ShareGroup[]): Promise<void> {
    return this.#shares.recount(groups)
  }

  async start(): Promise<void> {
    const { liveness } = this.#deps
    liveness.watch({ fenced: () => this.#onFenced(), cutOff: () => undefined })
    this.#isStarted = true
    const { duties } = this.#meta
    const { node } = liveness.incarnation
    duties.follow('end', node, endedMembers(this.#shares, this.#meta))
    duties.follow('share', node, {
      isInterested: () => true,
      notify: async (changed) => this.#review(await Promise.all(changed.map(({ clientId }) => this.#owners.record(clientId)))),
      resync: async () => this.#review(await this.#owners.records()),
    })
    this.#sweepLater()
  }

  /** Detaches from fenced brokers, because a hung process may keep its streams open. */
  #onFenced(): void {
    this.#server.releaseFenced()
    for (const group of this.#byName.values()) {
      const joined = group.dispatcher && this.#joined.get(group.dispatcher)
      if (joined !== undefined && this.#deps.liveness.isFenced(joined.owner)) group.dispatcherLost()
    }
    this.#sweepLater()
  }

  /** Releases ownership, so that other brokers take over immediately. */
  async stop(): Promise<void> {
    this.#isStopped = true
    this.#orphanTimer?.cancel()
    this.#clients.close()
    const groups = this.#shares.page('', Number.POSITIVE_INFINITY)
    const outcomes = await Promise.allSettled(groups.map((group) => this.#releaseOwnership(group)))
    for (const outcome of outcomes) if (outcome.status === 'rejected' && !isPlatformError(outcome.reason)) throw outcome.reason
    await this.#shares.stop()
  }

  // ---- subscriptions

  async pin(shared: SharedFilter): Promise<ClusterGroup | undefined> {
    const isNew = !this.#byName.has(shared.name) && (await this.#owners.record(shared.name)) === undefined
    if (isNew && !this.#shares.ensureCapacity()) return undefined
    const group = this.#byName.get(shared.name) ?? this.#create(shared)
    group.pins++
    try {
      await this.dispatcherOf(group)
      return group
    } catch (error) {
      group.pins--
      this.releaseIfUnused(group)
      throw error
    }
  }

  async recall(group: ClusterGroup, session: SessionEpoch): Promise<void> {
    await group.recall(session)
    const groups = this.#recalled.get(session.uid) ?? new Set()
    this.#recalled.set(session.uid, groups.add(group))
  }

  unpin(group: ClusterGroup, _persistent: boolean, { uid, clientId }: Subscribed): void {
    const recalled = this.#recalled.get(uid)
    // The resuming client disconnected before it was added.
    if (recalled?.has(group) === true && !group.hasMember(uid)) {
      recalled.delete(group)
      group.holdAgain(uid, clientId)
    }
    group.pins--
    this.releaseIfUnused(group)
  }

  leave(group: ClusterGroup, uid: number): void {
    group.leave(uid)
    this.releaseIfUnused(group)
  }

  finish(number: number, log: LogId, position: Position): void {
    this.#byNumber.get(number)?.finish(log, position)
  }

  group(number: number): JoinedGroup | undefined {
    return this.#byNumber.get(number)
  }

  groupOf(uid: number): JoinedGroup | undefined {
    return this.#byUid.get(uid)
  }

  left(uid: number, clientId: string, groups: ReadonlySet<ClusterGroup>): void {
    for (const group of groups) {
      group.left(uid, clientId)
      this.releaseIfUnused(group)
    }
  }

  returned(uid: number): readonly JoinedGroup[] {
    const groups = this.#recalled.get(uid)
    this.#recalled.delete(uid)
    return groups === undefined ? [] : [...groups]
  }

  ending(clientId: string): Promise<void> {
    return this.#shares.ending(clientId)
  }

  ended(uids: readonly number[]): void {
    this.#shares.ended(uids)
  }

  delete(name: string): ShareDeletion {
    return this.#taking.has(name) ? 'in-use' : this.#shares.delete(name)
  }

  reportRetentionHolds(sink: CachingHoldSink): Promise<void> {
    return this.#shares.reportRetentionHolds(sink)
  }

  // ---- ClusterGroupDeps

  hasExpired(expiryMs: number): boolean {
    return hasExpired(this.#clock, expiryTime(this.#clock), expiryMs)
  }

  dropped({ name }: SharedFilter, topic: string): void {
    const { metrics, events } = this.#services
    metrics.droppedQueueFull.add(1)
    if (events.isOn('messageDropped')) events.tell('messageDropped', '', { share: name, reason: 'queue_full', topic, count: 1 })
  }

  dispatcherLost(group: ClusterGroup): void {
    this.dispatcherOf(group).catch((error: unknown) => {
      if (!isPlatformError(error)) throw error
      if (this.#isStopped) return
      this.#logger.log('warn', 'shared subscription has no dispatcher, retrying', {
        share: group.shared.name,
        reason: error.message,
      })
      this.dispatcherLost(group)
    })
  }

  async confirm({ shared: { name } }: ClusterGroup): Promise<void> {
    const own = this.#shares.named(name)
    const epoch = own?.record?.epoch
    if (own === undefined || epoch === undefined) return
    const stored = await this.#owners.record(name)
    if (stored?.epoch !== epoch && own.record?.epoch === epoch) this.#lose(own)
  }

  dispatcherOf(group: ClusterGroup): Promise<Dispatcher> {
    if (group.dispatcher !== undefined && (group.isPinned || !group.isWanted)) return Promise.resolve(group.dispatcher)
    let finding = this.#finding.get(group)
    if (finding === undefined) {
      finding = this.#find(group).finally(() => {
        this.#finding.delete(group)
        this.releaseIfUnused(group)
      })
      this.#finding.set(group, finding)
    }
    return finding
  }

  releaseIfUnused(group: ClusterGroup): void {
    if (group.isWanted) return
    group.unpin()
    if (group.isNeeded || this.#finding.has(group)) return
    group.drop()
    if (this.#byName.get(group.shared.name) !== group) return
    this.#byName.delete(group.shared.name)
    this.#byNumber.delete(group.number)
    this.#groupNumbers.release(group.number)
    if (group.recordUid !== undefined) this.#byUid.delete(group.recordUid)
  }

  #create(shared: SharedFilter): ClusterGroup {
    const group = new ClusterGroup(this.#groupNumbers.take(), shared, this)
    this.#byName.set(shared.name, group)
    this.#byNumber.set(group.number, group)
    return group
  }

  // ---- ownership

  async #find(group: ClusterGroup): Promise<Dispatcher> {
    const deadlineMs = this.#clock.monotonic() + FIND_TIMEOUT_MS
    const { name } = group.shared
    for (;;) {
      if (this.#isStopped) throw new PlatformError(ERROR_CODES.stopping, `the broker is stopping and has left '${name}'`)
      const dispatcher = await this.#tryFind(group).catch(ignoreFailure)
      if (dispatcher !== undefined) {
        group.attach(dispatcher)
        // A closed session may still be saving a dropped proxy, while open sessions use a new one with the same name.
        if (this.#byName.get(name) === group) this.#byUid.set(dispatcher.recordUid, group)
        return dispatcher
      }
      if (this.#clock.monotonic() >= deadlineMs)
        throw new PlatformError(ERROR_CODES.notReady, `no broker is dispatching '${name}'; try again`)
      await sleep(this.#clock, RETRY_MS)
    }
  }

  /** Returns undefined if the caller should retry. */
  async #tryFind(group: ClusterGroup): Promise<Dispatcher | undefined> {
    const { shared } = group
    const owned = this.#shares.named(shared.name)
    // A save may be fenced before a notice reports the new owner.
    if (owned?.isDisplaced === true) this.#lose(owned)
    else if (owned !== undefined) {
      const own = await this.#shares.pin(shared, true)
      if (own !== undefined && this.#awaitingDispatcher.delete(own)) this.#shares.unpin(own, true)
      return own && new LocalDispatcher(group.number, own, this.#shares, this.#services.saver)
    }
    const record = await this.#owners.record(shared.name)
    const owner = this.#owners.ownerOf(record)
    if (record !== undefined && owner !== undefined && owner.node !== this.#deps.liveness.incarnation.node) {
      const joined = await this.#clients.join(owner.node, group)
      if (typeof joined === 'object') this.#joined.set(joined, { owner, epoch: record.epoch })
      if (joined !== 'gone') return joined === 'refused' ? undefined : joined
      if (!(await this.#clients.isDead(owner.node))) return undefined
    }
    // Two proxies of one name may search concurrently, and a second takeover would fence this broker's first.
    if (this.#taking.has(shared.name) || this.#shares.named(shared.name) !== undefined) return undefined
    return this.#takeOver(group, record)
  }

  /** Takes the group over from the owner named in `before`. */
  async #takeOver(group: ClusterGroup, before: Session | undefined): Promise<Dispatcher | undefined> {
    const { shared } = group
    this.#taking.add(shared.name)
    try {
      const opened = await this.#owners.take(shared.name, before, this.#deps.liveness.incarnation, this.#clock.realtime())
      if (opened === undefined) return undefined
      const { members, nodes, outdatedHere } = opened.isNew ? EMPTY_STATE : await this.#recovery.recover(shared.name, reportOf(group))
      group.ignoreSuperseded(outdatedHere)
      const taken = await this.#shares.restore(
        shared,
        opened,
        members,
        mergeHoldings([...nodes, withoutSessions(reportOf(group), outdatedHere)]),
      )
      for (const node of nodes) this.#server.expect(taken, node)
      let latest: Session | undefined
      try {
        await this.#services.saver.saveNow(taken)
        // Until the group had its record, `#review` could not detect a newer owner.
        latest = await this.#owners.record(shared.name)
      } catch (error) {
        this.#awaitingDispatcher.add(taken)
        throw error
      }
      if (taken.isDisplaced || !taken.stored || (latest !== undefined && latest.epoch > opened.session.epoch)) {
        this.#lose(taken)
        return undefined
      }
      if (!opened.isNew) this.#logger.log('info', 'took over a shared subscription', { share: shared.name })
      return new LocalDispatcher(group.number, taken, this.#shares, this.#services.saver)
    } finally {
      this.#taking.delete(shared.name)
    }
  }

  /** Detaches from the current dispatcher and reports the local holdings to the broker that is taking over. */
  #reportToNewOwner(name: string): HoldingsReport | undefined {
    const group = this.#byName.get(name)
    if (group === undefined) return undefined
    const own = this.#shares.named(name)
    if (own !== undefined) this.#lose(own)
    else group.dispatcherLost()
    return reportOf(group)
  }

  #lose(own: ShareGroup): void {
    this.#server.lose(own)
    this.#shares.lose(own)
    this.#byName.get(own.shared.name)?.dispatcherLost()
  }

  /** Reacts to records whose owner may have changed. */
  #review(records: readonly (Session | undefined)[]): void {
    for (const record of records) {
      if (record === undefined) continue
      const own = this.#shares.named(record.clientId)
      if (own?.record !== undefined && record.epoch > own.record.epoch) this.#lose(own)
      if (record.owner !== undefined) continue
      // The owner is stopping; its stream closes much later.
      const group = this.#byName.get(record.clientId)
      const joined = group?.dispatcher && this.#joined.get(group.dispatcher)
      if (joined !== undefined && joined.epoch <= record.epoch) group?.dispatcherLost()
      this.#sweepLater()
    }
  }

  async #releaseOwnership(group: ShareGroup): Promise<void> {
    const { record } = group
    if (record === undefined) return
    await this.#services.saver.saveNow(group)
    await this.#closeRecord(record)
  }

  /**
   * Releases a record that names this broker although it does not dispatch the group, because a deletion or a takeover response was
   * lost. No broker takes a group from a live owner. After a failure, the other node's next join retries this.
   */
  async #disown(name: string): Promise<void> {
    // A starting broker does not know its own incarnation yet.
    if (!this.#isStarted || this.#disowning.has(name)) return
    this.#disowning.add(name)
    const record = await this.#owners.record(name).catch(ignoreFailure)
    const isDispatching = this.#taking.has(name) || this.#shares.named(name) !== undefined
    if (record?.owner?.node === this.#deps.liveness.incarnation.node && !isDispatching) await this.#closeRecord(record).catch(ignoreFailure)
    this.#disowning.delete(name)
  }

  /** Clears the owner and keeps the cursors. Has no effect if the record was reopened since. */
  async #closeRecord({ clientId, epoch }: Session): Promise<void> {
    const nowMs = this.#clock.realtime()
    await this.#meta.closeSession({ tenant: SHARE_TENANT, clientId, epoch, nowMs, expirySeconds: EXPIRY_NEVER, keepWill: false })
  }

  // ---- groups with no owner and no connected member

  /** Schedules the adoption of orphaned groups, so that they and their messages eventually expire. */
  #sweepLater(): void {
    if (this.#isStopped || this.#orphanTimer !== undefined) return
    const rank = this.#deps.others().filter((node) => node < this.#deps.liveness.incarnation.node).length
    this.#orphanTimer = this.#clock.after(ORPHANED_MS * (1 + rank), () => {
      this.#orphanTimer = undefined
      void this.#sweep()
    })
  }

  async #sweep(): Promise<void> {
    try {
      for (const name of await this.#owners.orphans()) {
        const shared = parseShared(name)
        const group = shared && (await this.pin(shared))
        if (group !== undefined) this.unpin(group, true, NO_SUBSCRIBER)
      }
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.#sweepLater()
    }
  }
}

const NO_SUBSCRIBER: Subscribed = Object.freeze({ uid: 0, clientId: '' })

const reportOf = (group: ClusterGroup): HoldingsReport => ({
  ...group.holdings(),
  unsaved: group.unsavedSessions(),
  sessionRecords: group.sessionRecords(),
})

const mergeHoldings = (all: readonly Holdings[]): Holdings => ({
  uids: new Set(all.flatMap(({ uids }) => [...uids])),
  epochs: new Map(all.flatMap(({ epochs }) => [...epochs])),
  held: all.flatMap(({ held }) => held),
  done: all.flatMap(({ done }) => done),
})
