// SPDX-License-Identifier: Apache-2.0
// Timers of offline sessions: will messages and session expiry. The timers are in memory; the meta service has the last word, because
// every write names the session's epoch, which a reconnect raises.
//
// A will message is removed from its session only by being published, and that happens before the session expires or is reopened. One
// that a reconnect makes due stays in the new session as `owed` until it is published.
//
// In a cluster, every broker tracks all offline sessions. The broker that closes a session runs what is due immediately. The node
// responsible for the session's data group runs everything else, including what that broker failed to do. If two nodes both publish a
// will message, its sequence number deduplicates it.

import { LoopShare } from '#base/async/loop-share'
import { Heap } from '#base/collection/heap'
import { isPlatformError, messageOf } from '#base/error'
import type { Clock, Timer } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { BrokerEvents } from '#broker'
import type { ClusterLiveness } from '#contract/client/cluster/cluster-liveness'
import type { SessionWatch, StateListener } from '#contract/client/cluster/state-watch'
import type { MetaClient } from '#contract/client/meta-client'
import { type BrokerIdentity, EXPIRY_NEVER, type Session, type SessionKey, SHARE_TENANT, type Will } from '#contract/record/session'
import { Duty, type ShardStore, type ShareRegistry } from '#messaging'
import type { WillPublisher } from './will.ts'

/** An offline session, with any unpublished will message. */
interface OfflineSession {
  readonly session: Session
  /** The disconnect time on the monotonic clock, so that wall clock changes do not affect timers. */
  readonly sinceMs: number
}

/** A scheduled action. It refers to its session by name, because it may stay in the heap long after the client has reconnected. */
interface Deadline {
  /** On the monotonic clock. */
  readonly atMs: number
  readonly order: number
  /** 'owed': publish the previous connection's will message. 'orphan': close a session whose broker has died. */
  readonly kind: 'owed' | 'will' | 'expiry' | 'orphan'
  /** The session's `nameOf`. */
  readonly name: string
  readonly epoch: number
}

/** A disconnect that is still to be recorded. */
interface Disconnect {
  readonly session: Session
  readonly keepWill: boolean
  /** The disconnect time on the wall clock; `sinceMs` is on the monotonic clock. */
  readonly nowMs: number
  readonly sinceMs: number
}

/** Caps each wait, because timers have a maximum delay. */
const TIMER_MS_MAX = 60_000
const RETRY_MS = 1_000
/** Stale deadlines tolerated before the heap is swept. */
const STALE_DEADLINES_MIN = 1_000
const DONE = Object.freeze({ kind: 'done' })
const PAGE = 1_000
/** Maximum actions running concurrently. */
const SETTLING_MAX = 1_000
/** The head start of the broker that closed or opened a session, before another node runs what is due. */
const HEAD_START_MS = 10_000

/** The cluster's view of sessions on other brokers. */
export interface SharedPresence {
  readonly watch: SessionWatch
  readonly liveness: Pick<ClusterLiveness, 'isFenced' | 'watch'>
  /** Called for every changed session. A local connection with a lower epoch has been taken over, possibly without notice. */
  readonly onChange: (session: Session) => void
}

export class OfflineSessions implements StateListener<SessionKey, Session> {
  readonly #meta: MetaClient
  readonly #store: Pick<ShardStore, 'forget'>
  readonly #wills: WillPublisher
  readonly #shares: Pick<ShareRegistry, 'ending' | 'ended'>
  readonly #events: Pick<BrokerEvents, 'emit'>
  readonly #clock: Clock
  readonly #logger: Logger
  /** Undefined on a standalone node. */
  readonly #cluster: SharedPresence | undefined
  readonly #duty: Duty<Deadline> | undefined
  readonly #deadlines = new Heap<Deadline>((a, b) => a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order))
  /** A deadline is stale if its session is missing here or has another epoch. */
  readonly #offline = new Map<string, OfflineSession>()
  /** Connected sessions in the cluster whose previous will message is still unpublished. */
  readonly #owing = new Map<string, OfflineSession>()
  /** Will messages being published, by session and epoch, so that concurrent callers share one attempt. */
  readonly #publishing = new Map<string, Promise<void>>()
  #order = 0
  #timer: Timer | undefined
  /** Time-slices the work, since thousands of deadlines may expire together. */
  readonly #share: LoopShare
  /** While true, the timer is not armed. */
  #isRunningDue = false
  #stopped = false
  readonly #settling = new Set<Promise<void>>()

  constructor(
    meta: MetaClient,
    store: Pick<ShardStore, 'forget'>,
    wills: WillPublisher,
    shares: Pick<ShareRegistry, 'ending' | 'ended'>,
    events: Pick<BrokerEvents, 'emit'>,
    clock: Clock,
    logger: Logger,
    cluster?: SharedPresence,
  ) {
    this.#meta = meta
    this.#store = store
    this.#wills = wills
    this.#shares = shares
    this.#events = events
    this.#clock = clock
    this.#share = new LoopShare(clock)
    this.#logger = logger
    this.#cluster = cluster
    if (cluster === undefined) return
    const resume = (deadlines: readonly Deadline[]): void => {
      for (const deadline of deadlines) if (this.#isLive(deadline)) this.#deadlines.push(deadline)
      this.#arm()
    }
    this.#duty = new Duty(cluster.watch, clock, { isLive: (deadline) => this.#isLive(deadline), resume })
  }

  get size(): number {
    return this.#offline.size
  }

  /** Loads the stored sessions. Those that an earlier incarnation left open count as disconnected now. */
  async start(identity: BrokerIdentity): Promise<void> {
    if (this.#cluster !== undefined) {
      const { watch, liveness } = this.#cluster
      liveness.watch({ fenced: () => watch.replay(), cutOff: () => undefined })
      return watch.watch(this)
    }
    let after: SessionKey | undefined
    for (;;) {
      const page = await this.#meta.sessions(after, PAGE)
      await Promise.all(page.map((session) => this.#adopt(session, identity)))
      if (page.length < PAGE) return
      after = page[page.length - 1]
    }
  }

  async stop(): Promise<void> {
    this.#stopped = true
    this.#timer?.cancel()
    this.#duty?.stop()
    await Promise.all(this.#settling)
  }

  /** Applies a session change made by any broker. */
  changed(key: SessionKey, session: Session | undefined, isNews: boolean): void {
    if (key.tenant === SHARE_TENANT) return
    if (session !== undefined) this.#cluster?.onChange(session)
    const name = nameOf(key)
    const known = this.#offline.get(name)
    const isKnown = known !== undefined && known.session.epoch === session?.epoch
    const nowMs = this.#clock.monotonic()
    const isOwing = this.#owing.get(name)?.session.epoch === session?.epoch
    this.#owing.delete(name)
    if (session === undefined) this.#offline.delete(name)
    else if (session.owner !== undefined) {
      if (this.#cluster?.liveness.isFenced(session.owner) !== true) {
        this.#offline.delete(name)
        if (session.owed === undefined) return
        this.#owing.set(name, { session, sinceMs: nowMs })
        if (!isOwing) this.#schedule(nowMs + HEAD_START_MS, 'owed', name, session.epoch)
      } else if (!isKnown) {
        this.#offline.set(name, { session, sinceMs: nowMs })
        this.#schedule(nowMs, 'orphan', name, session.epoch)
      }
    } else if (isKnown && known.session.owner === undefined) this.#offline.set(name, { session, sinceMs: known.sinceMs })
    else {
      // A change that has just happened is timed locally, so clock skew between nodes does not matter.
      const sinceMs = nowMs - (isNews ? 0 : Math.max(0, this.#clock.realtime() - session.disconnectedAtMs))
      this.#offline.set(name, { session, sinceMs })
      this.#scheduleAll(session, (afterMs) => sinceMs + (afterMs === 0 ? HEAD_START_MS : afterMs))
    }
  }

  complete(group: number, exists: (key: SessionKey) => boolean): void {
    const watch = this.#cluster?.watch
    for (const sessions of [this.#offline, this.#owing])
      for (const [name, { session }] of sessions) if (watch?.groupOf(session) === group && !exists(session)) sessions.delete(name)
  }

  /**
   * Closes a disconnected session in the meta service, and runs what is due immediately. `keepWill` is false after a normal
   * DISCONNECT. Returns false if another broker has taken the session over.
   */
  async leave(session: Session, keepWill: boolean): Promise<boolean> {
    const leaving: Disconnect = { session, keepWill, nowMs: this.#clock.realtime(), sinceMs: this.#clock.monotonic() }
    try {
      return await this.#close(leaving)
    } catch (error) {
      this.#closeLater(leaving)
      throw error
    }
  }

  /**
   * Discards the will message on a normal DISCONNECT. The client may reconnect to another node before the session is closed here,
   * which would publish it.
   */
  dropWill(session: Session): void {
    if (this.#cluster === undefined || session.will === undefined) return
    this.#meta.takeWill(session, session.uid, session.epoch).catch((error: unknown) => {
      // Closing the session discards it too.
      if (!isPlatformError(error)) throw error
    })
  }

  /** Retries until it succeeds, because no other node closes a live broker's sessions. */
  #closeLater(leaving: Disconnect): void {
    this.#clock.after(RETRY_MS, () => {
      if (!this.#stopped) this.#close(leaving).catch(() => this.#closeLater(leaving))
    })
  }

  async #close({ session, keepWill, nowMs, sinceMs }: Disconnect): Promise<boolean> {
    const { tenant, clientId, epoch, expirySeconds } = session
    const written = await this.#meta.closeSession({ tenant, clientId, epoch, nowMs, expirySeconds, keepWill })
    if (written.kind === 'fenced') return false
    if (this.#cluster !== undefined) await this.#settleClosed(session, sinceMs)
    else
      await this.#wait({
        session: { ...session, owner: undefined, disconnectedAtMs: nowMs, will: keepWill ? session.will : undefined },
        sinceMs,
      })
    return true
  }

  /**
   * Before a session is opened, publishes the will message that is due by now or by a clean start. Doing so afterwards could lose it
   * in a crash. Rejects if it cannot be stored.
   *
   * Returns the time by which the meta service judges expiry: the disconnect time plus the monotonic time since.
   */
  async prepareOpen(key: SessionKey, cleanStart: boolean): Promise<number> {
    const offline = this.#offline.get(nameOf(key))
    // In a cluster, a session not known to be offline was closed just now at the earliest, so it has not expired.
    if (offline === undefined) return this.#cluster === undefined ? this.#clock.realtime() : 0
    const { session, sinceMs } = offline
    const offlineMs = this.#clock.monotonic() - sinceMs
    const { owed, will } = session
    if (owed !== undefined && (await this.#isUnpublished(key, owed))) await this.publishOwedWill(session)
    const isDue = will !== undefined && (cleanStart || willAfterMs(session) <= offlineMs)
    if (isDue && (await this.#isUnpublished(key, session))) await this.#publishWill(session, will)
    return session.disconnectedAtMs + Math.floor(offlineMs)
  }

  /**
   * Whether the meta service still has that connection's will message. The local view may be older than the log's one-minute
   * deduplication window.
   */
  async #isUnpublished(key: SessionKey, { uid, epoch }: Pick<Session, 'uid' | 'epoch'>): Promise<boolean> {
    if (this.#cluster === undefined) return true
    const session = (await this.#meta.findSession(key))?.session
    if (session?.owed?.uid === uid && session.owed.epoch === epoch) return true
    return session?.uid === uid && session.epoch === epoch && session.will !== undefined
  }

  /** Publishes the previous connection's will message, if it is pending. After a rejection it is retried, even if the session ends. */
  async publishOwedWill(session: Session): Promise<void> {
    const { owed } = session
    if (owed !== undefined) await this.#publishWill({ ...session, uid: owed.uid, epoch: owed.epoch }, owed.will)
  }

  /** The user that an offline session is bound to, if any. */
  userOf(key: SessionKey): Session['user'] {
    return this.#offline.get(nameOf(key))?.session.user
  }

  /** Cancels the timers of a session whose client has reconnected. */
  reconnected(key: SessionKey): void {
    this.#offline.delete(nameOf(key))
  }

  /** Expires an offline session now. Returns false if there is none. */
  async expire(key: SessionKey): Promise<boolean> {
    const offline = this.#offline.get(nameOf(key))
    if (offline === undefined) return false
    const { session } = offline
    await this.publishOwedWill(session)
    if (session.will !== undefined) await this.#publishWill(session, session.will)
    await this.#end(session)
    return true
  }

  async #adopt(session: Session, identity: BrokerIdentity): Promise<void> {
    if (session.tenant === SHARE_TENANT) return
    // A wall clock that was set back must not lengthen the wait.
    const offlineMs = Math.max(0, this.#clock.realtime() - session.disconnectedAtMs)
    if (session.owner === undefined) return this.#wait({ session, sinceMs: this.#clock.monotonic() - offlineMs })
    // Another node's session can only come from a restored cluster backup.
    if (session.owner.node !== identity.node || session.owner.bootEpoch < identity.bootEpoch) await this.leave(session, true)
  }

  async #wait(offline: OfflineSession): Promise<void> {
    const { session, sinceMs } = offline
    this.#offline.set(nameOf(session), offline)
    const nowMs = this.#clock.monotonic()
    this.#scheduleAll(session, (afterMs) => (sinceMs + afterMs > nowMs ? sinceMs + afterMs : undefined))
    if (sinceMs + endsAfterMs(session) <= nowMs) await this.#settle('expiry', offline)
    else if (sinceMs + willAfterMs(session) <= nowMs) await this.#settle('will', offline)
    else if (session.owed !== undefined) await this.#settle('owed', offline)
  }

  /**
   * Runs what is due after this broker closed a cluster session; `changed` has already seen the close. Another node may have published
   * the will message, if it considered this broker dead.
   */
  async #settleClosed(session: Session, sinceMs: number): Promise<void> {
    const known = this.#offline.get(nameOf(session))
    if (known !== undefined && known.session.epoch !== session.epoch) return
    const { will, owed } = known?.session ?? { will: undefined }
    if (endsAfterMs(session) <= 0) await this.#settle('expiry', { session: { ...session, will, owed }, sinceMs })
    else if (known !== undefined && willAfterMs(known.session) <= 0) await this.#settle('will', known)
  }

  /** Schedules a session's deadlines. `when` maps a delay after the disconnect to a time, or to undefined to skip it. */
  #scheduleAll(session: Session, when: (afterMs: number) => number | undefined): void {
    const name = nameOf(session)
    const owedAfterMs = session.owed === undefined ? Number.POSITIVE_INFINITY : 0
    const deadlines = [['owed', owedAfterMs] as const, ['will', willAfterMs(session)] as const, ['expiry', endsAfterMs(session)] as const]
    for (const [kind, afterMs] of deadlines) {
      const atMs = afterMs === Number.POSITIVE_INFINITY ? undefined : when(afterMs)
      if (atMs !== undefined) this.#schedule(atMs, kind, name, session.epoch)
    }
  }

  #schedule(atMs: number, kind: Deadline['kind'], name: string, epoch: number): void {
    if (this.#deadlines.size > STALE_DEADLINES_MIN + 4 * this.#offline.size) this.#sweep()
    const deadline: Deadline = { atMs, order: this.#order++, kind, name, epoch }
    this.#deadlines.push(deadline)
    if (this.#deadlines.peek() === deadline) this.#arm()
  }

  #arm(): void {
    this.#timer?.cancel()
    const first = this.#deadlines.peek()
    if (first === undefined || this.#stopped || this.#isRunningDue || this.#settling.size >= SETTLING_MAX) return
    const waitMs = Math.min(Math.max(first.atMs - this.#clock.monotonic(), 0), TIMER_MS_MAX)
    this.#timer = this.#clock.after(waitMs, this.#fire)
  }

  readonly #fire = (): void => void this.#settleAllDue()

  async #settleAllDue(): Promise<void> {
    this.#isRunningDue = true
    while (this.#settling.size < SETTLING_MAX) {
      const turn = this.#share.enter()
      if (turn !== undefined) await turn
      const first = this.#deadlines.peek()
      if (first === undefined || first.atMs > this.#clock.monotonic() || this.#stopped) break
      this.#deadlines.pop()
      const settling = this.#settleReady(first).finally(() => {
        this.#settling.delete(settling)
        if (this.#settling.size === SETTLING_MAX - 1) this.#arm()
      })
      this.#settling.add(settling)
    }
    this.#isRunningDue = false
    this.#arm()
  }

  async #settleReady(deadline: Deadline): Promise<void> {
    const { kind } = deadline
    const found = this.#sessionOf(deadline)
    if (found === undefined) return
    if (this.#cluster !== undefined && !(await this.#duty?.shouldRun(this.#cluster.watch.groupOf(found.session), deadline))) return
    // It may have changed meanwhile.
    const offline = this.#sessionOf(deadline)
    if (offline !== undefined) await this.#settle(kind, offline)
  }

  #isLive(deadline: Deadline): boolean {
    return this.#sessionOf(deadline) !== undefined
  }

  /** Undefined if the deadline is stale. */
  #sessionOf({ kind, name, epoch }: Deadline): OfflineSession | undefined {
    const found = this.#offline.get(name) ?? (kind === 'owed' ? this.#owing.get(name) : undefined)
    return found?.session.epoch === epoch ? found : undefined
  }

  /** Removes stale deadlines. */
  #sweep(): void {
    const live: Deadline[] = []
    for (let deadline = this.#deadlines.pop(); deadline !== undefined; deadline = this.#deadlines.pop()) {
      if (this.#isLive(deadline)) live.push(deadline)
    }
    for (const deadline of live) this.#deadlines.push(deadline)
  }

  async #settle(kind: Deadline['kind'], offline: OfflineSession): Promise<void> {
    const { session } = offline
    try {
      if (kind === 'orphan') {
        await this.leave(session, true)
        return
      }
      await this.publishOwedWill(session)
      if (kind === 'owed') return
      if (session.will !== undefined) await this.#publishWill(session, session.will)
      if (kind === 'expiry') await this.#end(session)
    } catch (error) {
      this.#logger.log('warn', `the ${kind} of a session is due and could not be settled, trying again`, {
        client: session.clientId,
        error: messageOf(error),
      })
      this.#schedule(this.#clock.monotonic() + RETRY_MS, kind, nameOf(session), session.epoch)
    }
  }

  /** `session` carries the uid and epoch of the connection that set the will message. */
  #publishWill(session: Session, will: Will): Promise<void> {
    const name = nameOf(session)
    const turn = `${name}\0${session.epoch}`
    const known = this.#publishing.get(turn)
    if (known !== undefined) return known
    const published = this.#wills
      .publishHeld(session, will)
      .then(() => {
        const offline = this.#offline.get(name)
        if (offline === undefined) return
        const isOwed = offline.session.owed?.epoch === session.epoch
        if (isOwed || offline.session.epoch === session.epoch)
          this.#offline.set(name, { ...offline, session: { ...offline.session, [isOwed ? 'owed' : 'will']: undefined } })
      })
      .finally(() => this.#publishing.delete(turn))
    this.#publishing.set(turn, published)
    return published
  }

  async #end(session: Session): Promise<void> {
    // With an expiry of 0, the meta service ended the session when it was closed or its will message was taken.
    const isPersistent = session.expirySeconds > 0
    await this.#shares.ending(session.clientId)
    const ended = isPersistent ? await this.#meta.endSession(session, session.uid, session.epoch) : DONE
    const name = nameOf(session)
    if (this.#offline.get(name)?.session.epoch === session.epoch) this.#offline.delete(name)
    if (ended.kind === 'fenced') return
    if (isPersistent) this.#events.emit('sessionExpired', session.clientId, {})
    this.#shares.ended([session.uid])
    await this.#store.forget([session.uid])
  }
}

/** Neither a tenant nor a client id has a NUL in it. */
const nameOf = ({ tenant, clientId }: SessionKey): string => `${tenant}\0${clientId}`

/** The Session Expiry Interval; Infinity if the session never expires. */
const endsAfterMs = ({ expirySeconds }: Session): number =>
  expirySeconds === EXPIRY_NEVER ? Number.POSITIVE_INFINITY : expirySeconds * 1000

/** A will is due after its delay or at the end of the session, whichever comes first [MQTT-3.1.3-9]; Infinity without one. */
const willAfterMs = (session: Session): number =>
  session.will === undefined ? Number.POSITIVE_INFINITY : Math.min(session.will.delaySeconds * 1000, endsAfterMs(session))
