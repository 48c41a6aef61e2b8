// SPDX-License-Identifier: Apache-2.0
// The shared groups of a broker that is one of several. Each group is handed out by one broker, the owner of its record: the others have seats there for their members. When that broker is
// gone, one that has members goes on in its place.
import { ignoreFailure, isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { sleep } from '#base/pace/sleep'
import type { Clock, Timer } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { ClaimSink } from '#contract/client/claims'
import type { ClusterStanding } from '#contract/client/cluster/cluster-standing'
import type { RpcClient, RpcServer } from '#contract/client/cluster/rpc'
import type { SessionWatch } from '#contract/client/cluster/state-watch'
import type { LogId, Position } from '#contract/client/engine-client'
import type { MetaClient } from '#contract/client/meta-client'
import { EXPIRY_NEVER, type Session, SHARE_TENANT } from '#contract/record/session'
import type { Holdings, SessionEpoch } from '../held-record.ts'
import { parseShared, type SharedFilter } from '../share-filter.ts'
import type { JoinedGroup, ShareGroup } from '../share-group.ts'
import type { RegistryServices, ShareGroups } from '../share-groups.ts'
import type { ShareRegistry, Subscribed } from '../share-registry.ts'
import { ClusterGroup, type GroupSurroundings } from './cluster-group.ts'
import { type Desk, LocalDesk } from './desk.ts'
import { DeskLines } from './desk-lines.ts'
import { type HandedOver, holdingsHandler, LeftBehinds, NOTHING_LEFT, withoutSessions } from './left-behind.ts'
import { ShareDesk } from './share-desk.ts'
import { type OwnersListener, ShareOwners } from './share-owners.ts'
import { SHARE_METHOD, SHARE_SERVICE } from './share-wire.ts'

/** What a broker of a cluster has for its shared groups. */
export interface ShareSide {
  readonly standing: ClusterStanding
  readonly sessionWatch: Pick<SessionWatch, 'follow' | 'groupOf'>
  readonly server: RpcServer
  readonly client: Pick<RpcClient, 'unary' | 'duplex'>
  /** The other nodes of the cluster, as of now. */
  readonly others: () => readonly number[]
}

type ClusterMeta = Pick<MetaClient, 'openOwnSession' | 'closeSession' | 'sessions' | 'sharedMembers' | 'findSession' | 'saveCursors'>

const RETRY_MS = 50
/** Whoever subscribes waits so long for a broker that hands the group out. */
const PATIENCE_MS = 15_000
/** Groups that nobody hands out are left for so long to the brokers that have members. */
const ORPHANED_MS = 3_000

export class ClusterShares implements ShareRegistry, GroupSurroundings, OwnersListener {
  readonly seats = { count: 0 }
  readonly #shares: ShareGroups
  readonly #meta: ClusterMeta
  readonly #services: RegistryServices
  readonly #side: ShareSide
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #owners: ShareOwners
  readonly #desk: ShareDesk
  readonly #lines: DeskLines
  readonly #leftBehinds: LeftBehinds
  readonly #byName = new Map<string, ClusterGroup>()
  readonly #byNumber = new Map<number, ClusterGroup>()
  readonly #byUid = new Map<number, ClusterGroup>()
  readonly #finding = new Map<ClusterGroup, Promise<Desk>>()
  /** Groups that this broker is taking over. */
  readonly #taking = new Set<string>()
  /** Groups whose record this broker is giving up. */
  readonly #disowning = new Set<string>()
  /** Groups that were taken over and could not be saved then. The claim of the takeover keeps them until a desk has its own. */
  readonly #awaitingDesk = new WeakSet<ShareGroup>()
  /** Groups that have said what they kept for a client that is back, by the uid of its session. */
  readonly #recalled = new Map<number, Set<ClusterGroup>>()
  #lastGroup = 0
  #lastSeat = 0
  #orphanTimer: Timer | undefined
  #isStopped = false

  /** `shares` are those that this broker hands out; each of them has a record. */
  constructor(shares: ShareGroups, meta: ClusterMeta, services: RegistryServices, side: ShareSide) {
    const { clock, logger, saver } = services
    const { standing, client, server, others } = side
    this.#shares = shares
    this.#meta = meta
    this.#services = services
    this.#side = side
    this.#clock = clock
    this.#logger = logger
    this.#owners = new ShareOwners(meta, standing, (key) => side.sessionWatch.groupOf(key), this)
    const isTaking = (name: string): boolean => this.#taking.has(name)
    this.#desk = new ShareDesk({ shares, saver, clock, standing, isTaking, missed: (name) => void this.#disown(name) })
    this.#lines = new DeskLines(client, clock, () => standing.life, others)
    this.#leftBehinds = new LeftBehinds(meta, side, clock, logger)
    const holdings = holdingsHandler(
      () => standing.life,
      (name) => this.#handOver(name),
    )
    server.register(SHARE_SERVICE, {
      unary: new Map([
        [SHARE_METHOD.holdings as string, holdings],
        [SHARE_METHOD.reach, this.#lines.answerReach],
      ]),
      serverStream: new Map(),
      duplex: new Map([[SHARE_METHOD.seats, this.#desk.serve]]),
    })
  }

  get size(): number {
    return this.#shares.size
  }

  get memberCount(): number {
    return this.seats.count
  }

  page(after: string | undefined, count: number): readonly ShareGroup[] {
    return this.#shares.page(after, count)
  }

  async start(): Promise<void> {
    const { standing, sessionWatch } = this.#side
    standing.follow({ fenced: () => this.#reviewLives(), cutOff: () => undefined })
    await sessionWatch.follow(this.#owners)
    this.#sweepLater()
  }

  /** Brokers were fenced: one that hangs may not have let go of its streams. */
  #reviewLives(): void {
    this.#desk.review()
    for (const group of this.#byName.values())
      if (group.desk?.isLocal === false && this.#owners.ownerOf(this.#owners.record(group.shared.name)) === undefined) group.deskGone()
    this.#sweepLater()
  }

  /** Others go on with the groups at once. */
  async stop(): Promise<void> {
    this.#isStopped = true
    this.#orphanTimer?.cancel()
    this.#lines.close()
    const groups = this.#shares.page('', Number.POSITIVE_INFINITY)
    const outcomes = await Promise.allSettled(groups.map((group) => this.#leaveToOthers(group)))
    for (const outcome of outcomes) if (outcome.status === 'rejected' && !isPlatformError(outcome.reason)) throw outcome.reason
    await this.#shares.stop()
  }

  // ---- subscriptions

  async claim(shared: SharedFilter): Promise<ClusterGroup | undefined> {
    const known = this.#byName.get(shared.name)
    if (known === undefined && this.#owners.record(shared.name) === undefined && !this.#shares.makeRoom()) return undefined
    const group = known ?? this.#create(shared)
    group.claims++
    try {
      await this.deskOf(group)
      return group
    } catch (error) {
      group.claims--
      this.review(group)
      throw error
    }
  }

  async recall(group: ClusterGroup, session: SessionEpoch): Promise<void> {
    await group.recall(session)
    const groups = this.#recalled.get(session.uid) ?? new Set()
    this.#recalled.set(session.uid, groups.add(group))
  }

  settle(group: ClusterGroup, _persistent: boolean, { uid, clientId }: Subscribed): void {
    const recalled = this.#recalled.get(uid)
    // The client that was back is gone before it had its seat.
    if (recalled?.has(group) === true && !group.hasSeat(uid)) {
      recalled.delete(group)
      group.holdAgain(uid, clientId)
    }
    group.claims--
    this.review(group)
  }

  leave(group: ClusterGroup, uid: number): void {
    group.leave(uid)
    this.review(group)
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
      this.review(group)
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

  /** From the records, whoever hands out: a group may change hands meanwhile. */
  async tellClaims(sink: ClaimSink): Promise<void> {
    for (const name of this.#owners.names) {
      const shared = parseShared(name)
      if (shared === undefined) continue
      const stored = await this.#meta.findSession({ tenant: SHARE_TENANT, clientId: name })
      if (stored === undefined) continue
      for (const { log, next, open } of this.#shares.progressOf(shared, stored.cursors)) {
        sink.behind(shared.filter, log, next)
        for (const position of open) sink.inFlight(log, position)
      }
    }
  }

  // ---- what the groups need

  nextSeat(): number {
    return ++this.#lastSeat
  }

  nowMs(): number {
    return this.#clock.realtime()
  }

  dropped({ name }: SharedFilter, topic: string): void {
    const { metrics, events } = this.#services
    metrics.droppedQueueFull.add(1)
    if (events.isOn('messageDropped')) events.tell('messageDropped', '', { share: name, reason: 'queue_full', topic, count: 1 })
  }

  deskGone(group: ClusterGroup): void {
    this.deskOf(group).catch((error: unknown) => {
      if (!isPlatformError(error)) throw error
      if (this.#isStopped) return
      this.#logger.log('warn', 'nobody hands out the messages of a shared group, trying again', {
        share: group.shared.name,
        reason: error.message,
      })
      this.deskGone(group)
    })
  }

  async confirm({ shared: { name } }: ClusterGroup): Promise<void> {
    const own = this.#shares.named(name)
    const epoch = own?.record?.epoch
    if (own === undefined || epoch === undefined) return
    const stored = await this.#meta.findSession({ tenant: SHARE_TENANT, clientId: name })
    if (stored?.session.epoch !== epoch && own.record?.epoch === epoch) this.#lose(own)
  }

  deskOf(group: ClusterGroup): Promise<Desk> {
    if (group.desk !== undefined && (group.hasClaim || !group.isWanted)) return Promise.resolve(group.desk)
    let finding = this.#finding.get(group)
    if (finding === undefined) {
      finding = this.#find(group).finally(() => {
        this.#finding.delete(group)
        this.review(group)
      })
      this.#finding.set(group, finding)
    }
    return finding
  }

  review(group: ClusterGroup): void {
    if (group.isWanted) return
    group.part()
    if (group.isNeeded || this.#finding.has(group)) return
    group.drop()
    if (this.#byName.get(group.shared.name) !== group) return
    this.#byName.delete(group.shared.name)
    this.#byNumber.delete(group.number)
    if (group.recordUid !== undefined) this.#byUid.delete(group.recordUid)
  }

  #create(shared: SharedFilter): ClusterGroup {
    const group = new ClusterGroup(++this.#lastGroup, shared, this)
    this.#byName.set(shared.name, group)
    this.#byNumber.set(group.number, group)
    return group
  }

  // ---- who hands out

  async #find(group: ClusterGroup): Promise<Desk> {
    const giveUpAtMs = this.#clock.monotonic() + PATIENCE_MS
    const { name } = group.shared
    for (;;) {
      if (this.#isStopped) throw new PlatformError(ERROR_CODES.stopping, `the broker stops, and has no part in '${name}' any more`)
      const desk = await this.#lookForDesk(group).catch(ignoreFailure)
      if (desk !== undefined) {
        group.attach(desk)
        // A session that is over may have one saved that was dropped, and sessions that are open have another one of its name.
        if (this.#byName.get(name) === group) this.#byUid.set(desk.recordUid, group)
        return desk
      }
      if (this.#clock.monotonic() >= giveUpAtMs)
        throw new PlatformError(ERROR_CODES.notReady, `no broker hands out the messages of '${name}'; try again`)
      await sleep(this.#clock, RETRY_MS)
    }
  }

  /** Undefined: to be tried again. */
  async #lookForDesk(group: ClusterGroup): Promise<Desk | undefined> {
    const { shared } = group
    const handedOut = this.#shares.named(shared.name)
    // The news that its record is somebody else's may come later than the refusal to save it.
    if (handedOut?.isDisplaced === true) this.#lose(handedOut)
    else if (handedOut !== undefined) {
      const own = await this.#shares.claim(shared, true)
      if (own !== undefined && this.#awaitingDesk.delete(own)) this.#shares.settle(own, true)
      return own && new LocalDesk(group.number, own, this.#shares, this.#services.saver)
    }
    const record = this.#owners.record(shared.name)
    const owner = this.#owners.ownerOf(record)
    if (owner !== undefined && owner.node !== this.#side.standing.life.node) {
      const joined = await this.#lines.join(owner.node, group)
      if (joined !== 'gone') return joined === 'refused' ? undefined : joined
      if (!(await this.#lines.isDead(owner.node))) return undefined
    }
    // A session that has just closed may look for a desk beside the sessions that came after it: who takes the group over twice displaces himself.
    if (this.#taking.has(shared.name) || this.#shares.named(shared.name) !== undefined) return undefined
    return this.#takeOver(group, record)
  }

  /** From the owner that the record names. */
  async #takeOver(group: ClusterGroup, before: Session | undefined): Promise<Desk | undefined> {
    const { shared } = group
    this.#taking.add(shared.name)
    try {
      const opened = await this.#owners.take(shared.name, before, this.#side.standing.life, this.#clock.realtime())
      if (opened === undefined) return undefined
      const { members, nodes, outdatedHere } = opened.isNew ? NOTHING_LEFT : await this.#leftBehinds.of(shared.name, handedOver(group))
      group.disregard(outdatedHere)
      const taken = await this.#shares.take(shared, opened, members, together([...nodes, withoutSessions(handedOver(group), outdatedHere)]))
      for (const node of nodes) this.#desk.expect(taken, node)
      try {
        await this.#services.saver.saveNow(taken)
      } catch (error) {
        this.#awaitingDesk.add(taken)
        throw error
      }
      // Until it had its record, the group could not be told that yet another broker has taken it.
      const latest = this.#owners.record(shared.name)
      if (taken.isDisplaced || (latest !== undefined && latest.epoch > opened.session.epoch)) {
        this.#lose(taken)
        return undefined
      }
      if (!opened.isNew) this.#logger.log('info', 'hands out the messages of a shared group from now on', { share: shared.name })
      return new LocalDesk(group.number, taken, this.#shares, this.#services.saver)
    } finally {
      this.#taking.delete(shared.name)
    }
  }

  /** Another broker takes the group over: what members here have, and nothing more comes to them from where they sat. */
  #handOver(name: string): HandedOver | undefined {
    const group = this.#byName.get(name)
    if (group === undefined) return undefined
    const own = this.#shares.named(name)
    if (own !== undefined) this.#lose(own)
    else group.deskGone()
    return handedOver(group)
  }

  #lose(own: ShareGroup): void {
    this.#desk.lose(own)
    this.#shares.lose(own)
    this.#byName.get(own.shared.name)?.deskGone()
  }

  recordChanged(name: string, record: Session | undefined): void {
    if (record === undefined) return
    const own = this.#shares.named(name)
    if (own?.record !== undefined && record.epoch > own.record.epoch) this.#lose(own)
    if (record.owner !== undefined) return
    // Its broker stops. The stream to it ends much later.
    const group = this.#byName.get(name)
    if (group?.desk?.isLocal === false) group.deskGone()
    this.#sweepLater()
  }

  sessionChanged(clientId: string, session: Session | undefined): void {
    const uid = this.#shares.awayUid(clientId)
    if (uid !== undefined && session?.uid !== uid) this.#shares.ended([uid])
  }

  async #leaveToOthers(group: ShareGroup): Promise<void> {
    const { record } = group
    if (record === undefined) return
    await this.#services.saver.saveNow(group)
    await this.#closeRecord(record)
  }

  /**
   * A record may name this broker although it does not hand the group out: the end of the record was lost, or the answer to a takeover. Nobody takes a group from a broker
   * that lives, so this one gives it up. After a failure the other node asks again.
   */
  async #disown(name: string): Promise<void> {
    const record = this.#owners.record(name)
    // A broker that is starting knows no records yet, nor its own life.
    if (record?.owner === undefined || record.owner.node !== this.#side.standing.life.node) return
    if (this.#taking.has(name) || this.#disowning.has(name)) return
    this.#disowning.add(name)
    await this.#closeRecord(record).catch(ignoreFailure)
    this.#disowning.delete(name)
  }

  /** It keeps its cursors, and has no owner. Without effect when it has been opened again since. */
  async #closeRecord({ clientId, epoch }: Session): Promise<void> {
    const nowMs = this.#clock.realtime()
    await this.#meta.closeSession({ tenant: SHARE_TENANT, clientId, epoch, nowMs, expirySeconds: EXPIRY_NEVER, keepWill: false })
  }

  // ---- groups that nobody hands out, and nobody is connected to

  /** Their messages, and they themselves, are owed an end. */
  #sweepLater(): void {
    if (this.#isStopped || this.#orphanTimer !== undefined) return
    const rank = this.#side.others().filter((node) => node < this.#side.standing.life.node).length
    this.#orphanTimer = this.#clock.after(ORPHANED_MS * (1 + rank), () => {
      this.#orphanTimer = undefined
      void this.#sweep()
    })
  }

  async #sweep(): Promise<void> {
    for (const name of this.#owners.orphans()) {
      const shared = parseShared(name)
      if (shared === undefined) continue
      try {
        const group = await this.claim(shared)
        if (group !== undefined) this.settle(group, true, NOBODY)
      } catch (error) {
        if (!isPlatformError(error)) throw error
        this.#sweepLater()
        return
      }
    }
  }
}

const NOBODY: Subscribed = Object.freeze({ uid: 0, clientId: '' })

const handedOver = (group: ClusterGroup): HandedOver => ({
  ...group.holdings(),
  unsaved: group.unsavedSessions(),
  lasting: group.lastingRecords(),
})

/** What several brokers have of a group. */
const together = (all: readonly Holdings[]): Holdings => ({
  uids: new Set(all.flatMap(({ uids }) => [...uids])),
  epochs: new Map(all.flatMap(({ epochs }) => [...epochs])),
  held: all.flatMap(({ held }) => held),
  done: all.flatMap(({ done }) => done),
})
