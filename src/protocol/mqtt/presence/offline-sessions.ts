// SPDX-License-Identifier: Apache-2.0
// Will messages and expiry of offline sessions. The sessions and their timers are only in the meta service. Every write names the
// session's epoch, which a reconnect raises.
//
// A will message is removed from its session only by being published, and that happens before the session expires. One that a
// reconnect makes due, or whose topic is unavailable then, stays in the new session as `pendingWill` until it is published.
//
// The broker that closes a session runs what is due immediately. The node with the duties of the session's data group runs everything
// else, including what that broker failed to do. If two nodes both publish a will message, its sequence number deduplicates it.

import { waitAtMost } from '#base/async/deadline'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { BrokerEvents, SessionEndReason } from '#broker'
import type { ClusterLiveness } from '#contract/client/cluster/cluster-liveness'
import type { SessionRef } from '#contract/client/duty-client'
import type { LogId } from '#contract/client/engine-client'
import type { MetaClient } from '#contract/client/meta-client'
import { pendingWillsOf } from '#contract/record/pending-wills'
import { type BrokerIdentity, EXPIRY_NEVER, type Session, type SessionKey, type Will } from '#contract/record/session'
import { expiryDueMs, IMMEDIATELY, willDueMs } from '#contract/record/session-deadlines'
import type { ShardStore, ShareRegistry } from '#messaging'
import { nameOf, SessionDuties, warnUnsettled } from './session-duties.ts'
import type { WillPublisher } from './will.ts'

/** A disconnect that is still to be recorded. */
interface Disconnect {
  readonly session: Session
  readonly keepWill: boolean
  /** On the timer clock. */
  readonly nowMs: number
}

const RETRY_MS = 1_000
/** How long a will message may delay its client's next connection. */
const WILL_WAIT_MS = 3_000
/** How long the sessions of an earlier incarnation may delay the start of a standalone node. */
const START_WAIT_MS = 10_000
const DONE = Object.freeze({ kind: 'done' })
/** The head start of the broker that closed or opened a session, before another node runs what is due. */
const HEAD_START_MS = 10_000

export class OfflineSessions {
  readonly #meta: MetaClient
  readonly #store: Pick<ShardStore, 'forget'>
  readonly #wills: WillPublisher
  readonly #shares: Pick<ShareRegistry, 'ending' | 'ended'>
  readonly #events: Pick<BrokerEvents, 'emit'>
  readonly #clock: Clock
  readonly #logger: Logger
  /** Undefined on a standalone node. */
  readonly #cluster: Pick<ClusterLiveness, 'isFenced'> | undefined
  readonly #duties: SessionDuties
  /** Will messages being published, by `nameOf`, so that concurrent callers share one attempt. */
  readonly #publishing = new Map<string, Promise<void>>()
  /** Logs whose last will message was not stored in time. No client waits for them, so that they do not fill the login queue. */
  readonly #stalledLogs = new Set<LogId>()
  /** The work of `waitBriefly`, which may outlast its caller. */
  readonly #unfinished = new Set<Promise<unknown>>()
  /** Called with each memory session that this node has ended. */
  onMemorySessionEnded: (session: Session) => void = () => {}
  /** Called with each session that a dead broker left open, and a time before any later connection of its client. */
  onOrphanClosed: (session: Session, timeMs: number) => void = () => {}
  #identity: BrokerIdentity | undefined
  #stopped = false

  constructor(
    meta: MetaClient,
    store: Pick<ShardStore, 'forget'>,
    wills: WillPublisher,
    shares: Pick<ShareRegistry, 'ending' | 'ended'>,
    events: Pick<BrokerEvents, 'emit'>,
    clock: Clock,
    logger: Logger,
    cluster?: Pick<ClusterLiveness, 'isFenced'>,
  ) {
    this.#meta = meta
    this.#store = store
    this.#wills = wills
    this.#shares = shares
    this.#events = events
    this.#clock = clock
    this.#logger = logger
    this.#cluster = cluster
    const settler = {
      headStartMs: cluster === undefined ? 0 : HEAD_START_MS,
      isDead: (owner: BrokerIdentity) => this.#isDead(owner),
      settle: (session: SessionRef) => this.#settle(session),
    }
    this.#duties = new SessionDuties(meta.duties, settler, clock, logger)
  }

  get size(): number {
    return this.#meta.duties.offlineCount()
  }

  /** Sessions that an earlier incarnation left open count as disconnected now. */
  async start(identity: BrokerIdentity): Promise<void> {
    this.#identity = identity
    const started = this.#duties.start()
    // A will message's log may be unavailable until this node has started: in a cluster, or during a split that it must finish.
    if (this.#cluster === undefined) await Promise.race([started, waitAtMost(this.#clock, START_WAIT_MS, started)])
  }

  async stop(): Promise<void> {
    this.#stopped = true
    await Promise.all([this.#duties.stop(), ...this.#unfinished])
  }

  /**
   * Closes a disconnected session in the meta service, and runs what is due immediately. `keepWill` is false after a normal
   * DISCONNECT. Returns false if another broker has taken the session over.
   */
  async leave(session: Session, keepWill: boolean): Promise<boolean> {
    const leaving: Disconnect = { session, keepWill, nowMs: this.#meta.duties.clock.now() }
    try {
      const closed = await this.#storeClose(leaving)
      if (closed === undefined) return false
      const due = closed.pendingWill?.will ?? (willDueMs(closed) === IMMEDIATELY ? closed.will : undefined)
      await (due === undefined ? this.#runImmediate(closed) : this.waitBriefly(due, this.#runImmediate(closed)))
      return true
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

  /** No other node closes a live broker's sessions, so this outlasts a tenant's suspension, and ends only when the node stops. */
  #closeLater(leaving: Disconnect): void {
    this.#clock.after(RETRY_MS, () => {
      const closing = this.#stopped ? this.#storeClose(leaving) : this.#close(leaving)
      closing.catch((error: unknown) => {
        if (!this.#stopped || (isPlatformError(error) && error.code !== ERROR_CODES.stopping)) this.#closeLater(leaving)
      })
    })
  }

  async #close(leaving: Disconnect): Promise<void> {
    const closed = await this.#storeClose(leaving)
    if (closed !== undefined) await this.#runImmediate(closed)
  }

  /** Undefined if another connection has the session. */
  async #storeClose({ session, keepWill, nowMs }: Disconnect): Promise<Session | undefined> {
    const { tenant, clientId, epoch } = session
    const expirySeconds = Math.min(Math.ceil(this.#meta.duties.clock.acrossHold(session.expirySeconds * 1000) / 1000), EXPIRY_NEVER)
    const written = await this.#meta.closeSession({ tenant, clientId, epoch, nowMs, expirySeconds, keepWill })
    if (written.kind === 'fenced') return undefined
    return { ...session, owner: undefined, expirySeconds, disconnectedAtMs: nowMs, will: keepWill ? session.will : undefined }
  }

  /** Resolves after the first attempt. Retries by itself, because a session that has ended has no timer. */
  async #runImmediate(closed: Session, isRetry = false): Promise<void> {
    try {
      if (isRetry && (await this.#isInherited(closed))) return
      await this.#runDue(closed, IMMEDIATELY)
    } catch (error) {
      warnUnsettled(this.#logger, closed, error)
      this.#clock.after(RETRY_MS, () => {
        if (!this.#stopped) void this.#runImmediate(closed, true)
      })
    }
  }

  /** Whether a later connection has the pending will message. Otherwise each reconnect during an outage would add a retry loop. */
  async #isInherited(closed: Session): Promise<boolean> {
    const stored = await this.#meta.sessionRecord(closed)
    return stored?.pendingWill !== undefined && stored.epoch !== closed.epoch
  }

  /**
   * Before a stored session is opened, publishes the will message that is due by now or by a clean start. If its log is unavailable,
   * the open keeps it as a pending will message. Returns the time by which the meta service judges expiry.
   */
  async prepareOpen(stored: Session | undefined, cleanStart: boolean): Promise<number> {
    const nowMs = this.#meta.duties.clock.now()
    if (stored === undefined || !this.#isOffline(stored)) return nowMs
    const { pendingWill, will } = stored
    if (pendingWill !== undefined && !(await this.waitBriefly(pendingWill.will, this.publishPendingWill(stored)))) return nowMs
    const offline = stored.owner === undefined ? stored : { ...stored, owner: undefined, disconnectedAtMs: nowMs }
    if (will !== undefined && (cleanStart || willDueMs(offline) <= nowMs)) await this.waitBriefly(will, this.#publishWill(stored, will))
    return nowMs
  }

  /** Waits for the publication of a will message, unless its log is unavailable. Returns whether it has succeeded. */
  async waitBriefly(will: Will, publishing: Promise<void>): Promise<boolean> {
    const log = this.#wills.logOf(will)
    let isDone = false
    const ended: Promise<unknown> = Promise.allSettled([publishing]).then(([{ status }]) => {
      isDone = status === 'fulfilled'
      this.#unfinished.delete(ended)
    })
    this.#unfinished.add(ended)
    if (!this.#stalledLogs.has(log)) await waitAtMost(this.#clock, WILL_WAIT_MS, ended)
    if (!isDone) this.#stalledLogs.add(log)
    return isDone
  }

  /** Publishes the pending will messages of earlier connections in order. After a rejection they are retried, even if the session ends. */
  async publishPendingWill(session: Session): Promise<void> {
    for (const { uid, epoch, will } of pendingWillsOf(session)) await this.#publishWill({ ...session, uid, epoch }, will)
  }

  /** Expires an offline session now. Returns false if there is none, or if it is no longer in the given epoch. */
  async expire(key: SessionKey, reason: SessionEndReason, epoch?: number): Promise<boolean> {
    const session = await this.#meta.sessionRecord(key)
    if (session === undefined || !this.#isOffline(session) || (epoch !== undefined && epoch !== session.epoch)) return false
    await this.#runDue(session, Number.POSITIVE_INFINITY, reason)
    return true
  }

  reportExpired(clientId: string, reason?: SessionEndReason): void {
    this.#events.emit('sessionExpired', clientId, { reason })
  }

  /** Whether this is a memory session whose holder has died. */
  isLost({ holder }: Session): boolean {
    return holder !== undefined && this.#isDead(holder)
  }

  #isOffline({ owner }: Session): boolean {
    return owner === undefined || this.#isDead(owner)
  }

  /** On a standalone node, another node's session can only come from a restored cluster backup. */
  #isDead(owner: BrokerIdentity): boolean {
    if (this.#cluster !== undefined) return this.#cluster.isFenced(owner)
    return owner.node !== this.#identity?.node || owner.bootEpoch < this.#identity.bootEpoch
  }

  async #settle(indexed: SessionRef): Promise<void> {
    const session = await this.#meta.sessionRecord(indexed)
    if (session?.epoch !== indexed.epoch) return
    const nowMs = this.#meta.duties.clock.now()
    if (session.owner === undefined || !this.#isDead(session.owner)) return this.#runDue(session, nowMs)
    const timeMs = Math.floor(this.#clock.realtime())
    // A memory session ends with its broker.
    const closed = await this.#storeClose({
      session: this.isLost(session) ? { ...session, expirySeconds: 0 } : session,
      keepWill: true,
      nowMs,
    })
    if (closed === undefined) return
    this.onOrphanClosed(session, timeMs)
    await this.#runImmediate(closed)
  }

  async #runDue(session: Session, nowMs: number, reason?: SessionEndReason): Promise<void> {
    await this.publishPendingWill(session)
    if (session.will !== undefined && willDueMs(session) <= nowMs) await this.#publishWill(session, session.will)
    if (expiryDueMs(session) <= nowMs) await this.#end(session, reason)
  }

  /** `session` carries the uid and epoch of the connection that set the will message. */
  #publishWill(session: Session, will: Will): Promise<void> {
    const name = nameOf(session)
    const published = this.#publishing.get(name) ?? this.#publishIfStored(session, will).finally(() => this.#publishing.delete(name))
    this.#publishing.set(name, published)
    return published
  }

  /** The caller's copy of the session may be older than the release of the will message's sequence, which ends deduplication. */
  async #publishIfStored(session: Session, will: Will): Promise<void> {
    if (await this.#wills.isHeld(session)) await this.#wills.publishHeld(session, will)
    if (this.#stalledLogs.size > 0) this.#stalledLogs.delete(this.#wills.logOf(will))
  }

  async #end(session: Session, reason: SessionEndReason | undefined): Promise<void> {
    // With an expiry of 0, the meta service ended the session when it was closed or its will message was taken.
    const isPersistent = session.expirySeconds > 0
    await this.#shares.ending(session.clientId)
    const ended = isPersistent ? await this.#meta.endSession(session, session.uid, session.epoch) : DONE
    if (ended.kind === 'fenced') return
    if (isPersistent) this.reportExpired(session.clientId, reason)
    if (session.holder !== undefined) this.onMemorySessionEnded(session)
    this.#shares.ended([session.uid])
    await this.#store.forget([session.uid])
  }
}
