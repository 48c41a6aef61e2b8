// SPDX-License-Identifier: Apache-2.0
// Sessions whose client is away: their wills come due, and they expire. Kept by time in memory; meta decides in the end, because every
// write names the epoch, and a client that has come back has raised it.
//
// A will leaves its session only by being published (Q13): what is due is settled before the session expires, and before its client is given a session again. One that is due by the client's
// return stays in the new session as owed until the broker that has opened it has published it; when that broker does not, it is settled as all else is.
//
// In a cluster every broker knows all sessions that are away, whoever has closed them. What is due at once is settled by the broker that has closed the session. All else, and what that
// broker has left undone, is settled by the node with the duties of the session's data group. Two that try all the same append under one sequence.

import { Heap } from '#base/collection/heap'
import { isPlatformError, messageOf } from '#base/error'
import { LoopShare } from '#base/pace/loop-share'
import type { Clock, Timer } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { BrokerEvents } from '#broker'
import type { ClusterStanding } from '#contract/client/cluster/cluster-standing'
import type { SessionWatch, StateFollower } from '#contract/client/cluster/state-watch'
import type { MetaClient } from '#contract/client/meta-client'
import { type BrokerIdentity, EXPIRY_NEVER, type Session, type SessionKey, SHARE_TENANT, type Will } from '#contract/record/session'
import { Duty, type ShardStore, type ShareRegistry } from '#messaging'
import type { WillPublisher } from './will.ts'

/** A session whose client is away, with the will that is not yet published. */
interface Away {
  readonly session: Session
  /** When the client left, by the monotonic clock: durations pass whatever happens to the time of day. Before this process began, in terms of the time of day now. */
  readonly sinceMs: number
}

/** Names its session and holds nothing of it: it may lie in the heap long after the client has come back. */
interface Due {
  /** By the monotonic clock. */
  readonly atMs: number
  readonly order: number
  /** 'owed': the will of the connection before. 'orphan': its broker is dead, and the session is still to be closed. */
  readonly kind: 'owed' | 'will' | 'expiry' | 'orphan'
  /** Of its session. */
  readonly name: string
  readonly epoch: number
}

/** A connection that is gone. */
interface Leaving {
  readonly session: Session
  readonly keepWill: boolean
  /** When that was, by both clocks. */
  readonly nowMs: number
  readonly sinceMs: number
}

/** Timers are set at most this far ahead: they have a limit. */
const TIMER_MS_MAX = 60_000
const RETRY_MS = 1_000
/** Dues that may be void before the heap is swept. */
const DUES_MIN = 1_000
const DONE = Object.freeze({ kind: 'done' })
const PAGE = 1_000
/** Dues that are being settled at the same time. */
const SETTLING_MAX = 1_000
/** A broker has so long to settle what is due at once when it closes or opens a session. */
const CLOSER_MS = 10_000

/** How a broker knows what the others do. */
export interface SharedPresence {
  readonly watch: SessionWatch
  readonly standing: Pick<ClusterStanding, 'isFenced' | 'follow'>
  /** Called with every session that has changed: a connection that this broker serves under a lower epoch has been taken over. The node that took it over may not have known whom to ask. */
  readonly onChange: (session: Session) => void
}

export class AwaySessions implements StateFollower<SessionKey, Session> {
  readonly #meta: MetaClient
  readonly #store: Pick<ShardStore, 'forget'>
  readonly #wills: WillPublisher
  readonly #shares: Pick<ShareRegistry, 'ending' | 'ended'>
  readonly #events: Pick<BrokerEvents, 'tell'>
  readonly #clock: Clock
  readonly #logger: Logger
  /** Undefined on a single node, which has closed all sessions itself. */
  readonly #cluster: SharedPresence | undefined
  readonly #duty: Duty<Due> | undefined
  readonly #due = new Heap<Due>((a, b) => a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order))
  /** A due whose session is not here any more, or has another epoch by now, is void. */
  readonly #away = new Map<string, Away>()
  /** Sessions of a cluster that are open, and still owe the will of the connection before. */
  readonly #owing = new Map<string, Away>()
  /** Wills that are being published, by session and epoch: whoever finds one due meanwhile waits for it. */
  readonly #publishing = new Map<string, Promise<void>>()
  #order = 0
  #timer: Timer | undefined
  /** Thousands may be due at one moment. */
  readonly #share: LoopShare
  /** Goes through what is due; the timer is set again afterwards. */
  #isGoingThrough = false
  #stopped = false
  readonly #settling = new Set<Promise<void>>()

  constructor(
    meta: MetaClient,
    store: Pick<ShardStore, 'forget'>,
    wills: WillPublisher,
    shares: Pick<ShareRegistry, 'ending' | 'ended'>,
    events: Pick<BrokerEvents, 'tell'>,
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
    const takeUp = (dues: readonly Due[]): void => {
      for (const due of dues) if (this.#isLive(due)) this.#due.push(due)
      this.#arm()
    }
    this.#duty = new Duty(cluster.watch, clock, { isLive: (due) => this.#isLive(due), takeUp })
  }

  /** Sessions that wait for their client. */
  get size(): number {
    return this.#away.size
  }

  /** Takes up what an earlier life of this node left: its open sessions have lost their connection now, the others go on waiting. */
  async start(identity: BrokerIdentity): Promise<void> {
    if (this.#cluster !== undefined) {
      const { watch, standing } = this.#cluster
      standing.follow({ fenced: () => watch.retell(), cutOff: () => undefined })
      return watch.follow(this)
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

  /** A session of the cluster is different now, whichever broker has done it. */
  changed(key: SessionKey, session: Session | undefined, isNews: boolean): void {
    if (key.tenant === SHARE_TENANT) return
    if (session !== undefined) this.#cluster?.onChange(session)
    const name = nameOf(key)
    const known = this.#away.get(name)
    const isKnown = known !== undefined && known.session.epoch === session?.epoch
    const nowMs = this.#clock.monotonic()
    const isOwing = this.#owing.get(name)?.session.epoch === session?.epoch
    this.#owing.delete(name)
    if (session === undefined) this.#away.delete(name)
    else if (session.owner !== undefined) {
      if (this.#cluster?.standing.isFenced(session.owner) !== true) {
        this.#away.delete(name)
        if (session.owed === undefined) return
        this.#owing.set(name, { session, sinceMs: nowMs })
        if (!isOwing) this.#push(nowMs + CLOSER_MS, 'owed', name, session.epoch)
      } else if (!isKnown) {
        this.#away.set(name, { session, sinceMs: nowMs })
        this.#push(nowMs, 'orphan', name, session.epoch)
      }
    } else if (isKnown && known.session.owner === undefined) this.#away.set(name, { session, sinceMs: known.sinceMs })
    else {
      // Of what has just been done the clock of another node tells nothing.
      const sinceMs = nowMs - (isNews ? 0 : Math.max(0, this.#clock.realtime() - session.disconnectedAtMs))
      this.#away.set(name, { session, sinceMs })
      this.#pushAll(session, (afterMs) => sinceMs + (afterMs === 0 ? CLOSER_MS : afterMs))
    }
  }

  complete(group: number, exists: (key: SessionKey) => boolean): void {
    const watch = this.#cluster?.watch
    for (const sessions of [this.#away, this.#owing])
      for (const [name, { session }] of sessions) if (watch?.groupOf(session) === group && !exists(session)) sessions.delete(name)
  }

  /**
   * The connection of `session` is gone. Closes the session in meta and settles what is due at once: resolves when that is committed.
   * `keepWill` is false after a proper goodbye. False when another broker has taken the session over.
   */
  async leave(session: Session, keepWill: boolean): Promise<boolean> {
    const leaving: Leaving = { session, keepWill, nowMs: this.#clock.realtime(), sinceMs: this.#clock.monotonic() }
    try {
      return await this.#close(leaving)
    } catch (error) {
      this.#closeLater(leaving)
      throw error
    }
  }

  /** The client says goodbye. In a cluster it may be back at another node before its session is closed here, which would publish the will. */
  dropWill(session: Session): void {
    if (this.#cluster === undefined || session.will === undefined) return
    this.#meta.takeWill(session, session.uid, session.epoch).catch((error: unknown) => {
      // It goes with the session when that is closed.
      if (!isPlatformError(error)) throw error
    })
  }

  /** Nobody else would find that the client has gone, as long as this node lives. */
  #closeLater(leaving: Leaving): void {
    this.#clock.after(RETRY_MS, () => {
      if (!this.#stopped) this.#close(leaving).catch(() => this.#closeLater(leaving))
    })
  }

  async #close({ session, keepWill, nowMs, sinceMs }: Leaving): Promise<boolean> {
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
   * The client is about to be given a session, and a clean start ends the earlier one. Publishes the will that is due by that, or by now. Were it left to
   * whoever finds it replaced in meta, a crash in between would lose it. Rejects when the will cannot be stored. Resolves with the time by which meta is to judge
   * whether the session has ended: as long after the client left as it was away, also when the time of day was set meanwhile.
   */
  async settleBefore(key: SessionKey, cleanStart: boolean): Promise<number> {
    const away = this.#away.get(nameOf(key))
    // In a cluster a session that this node does not know to be away was left just now, if at all: its time is not over, whatever the clocks of the nodes say.
    if (away === undefined) return this.#cluster === undefined ? this.#clock.realtime() : 0
    const { session, sinceMs } = away
    const awayMs = this.#clock.monotonic() - sinceMs
    const { owed, will } = session
    if (owed !== undefined && (await this.#isUnpublished(key, owed))) await this.settleOwed(session)
    const isDue = will !== undefined && (cleanStart || willAfterMs(session) <= awayMs)
    if (isDue && (await this.#isUnpublished(key, session))) await this.#publishWill(session, will)
    return session.disconnectedAtMs + Math.floor(awayMs)
  }

  /** Whether meta still holds the will of that connection. What this node knows of a cluster may be older than the minute for which the log remembers a will. */
  async #isUnpublished(key: SessionKey, { uid, epoch }: Pick<Session, 'uid' | 'epoch'>): Promise<boolean> {
    if (this.#cluster === undefined) return true
    const session = (await this.#meta.findSession(key))?.session
    if (session?.owed?.uid === uid && session.owed.epoch === epoch) return true
    return session?.uid === uid && session.epoch === epoch && session.will !== undefined
  }

  /** Publishes the will that the session owes, if there is one. Rejects when it cannot be stored: it is tried again then, whatever becomes of the session. */
  async settleOwed(session: Session): Promise<void> {
    const { owed } = session
    if (owed !== undefined) await this.#publishWill({ ...session, uid: owed.uid, epoch: owed.epoch }, owed.will)
  }

  /** Whose session waits for its client; undefined for nobody's, and for none. */
  userOf(key: SessionKey): Session['user'] {
    return this.#away.get(nameOf(key))?.session.user
  }

  /** The client is back: what was not yet due for the earlier connection will not be. */
  returned(key: SessionKey): void {
    this.#away.delete(nameOf(key))
  }

  /** Ends the session now, as if its time were over. False when there is none, or its client is not away. */
  async expire(key: SessionKey): Promise<boolean> {
    const away = this.#away.get(nameOf(key))
    if (away === undefined) return false
    const { session } = away
    await this.settleOwed(session)
    if (session.will !== undefined) await this.#publishWill(session, session.will)
    await this.#end(session)
    return true
  }

  async #adopt(session: Session, identity: BrokerIdentity): Promise<void> {
    if (session.tenant === SHARE_TENANT) return
    // A time of day that was set back does not make the wait longer than it was to be.
    const awayMs = Math.max(0, this.#clock.realtime() - session.disconnectedAtMs)
    if (session.owner === undefined) return this.#wait({ session, sinceMs: this.#clock.monotonic() - awayMs })
    // A node that is alone may have been restored from the backup of a cluster: the others are no more.
    if (session.owner.node !== identity.node || session.owner.bootEpoch < identity.bootEpoch) await this.leave(session, true)
  }

  async #wait(away: Away): Promise<void> {
    const { session, sinceMs } = away
    this.#away.set(nameOf(session), away)
    const nowMs = this.#clock.monotonic()
    this.#pushAll(session, (afterMs) => (sinceMs + afterMs > nowMs ? sinceMs + afterMs : undefined))
    if (sinceMs + endsAfterMs(session) <= nowMs) await this.#settle('expiry', away)
    else if (sinceMs + willAfterMs(session) <= nowMs) await this.#settle('will', away)
    else if (session.owed !== undefined) await this.#settle('owed', away)
  }

  /**
   * This broker of a cluster has closed the session, and `changed` was told before that was answered. The will may be published already: others close the sessions of a broker that they
   * take for dead.
   */
  async #settleClosed(session: Session, sinceMs: number): Promise<void> {
    const known = this.#away.get(nameOf(session))
    if (known !== undefined && known.session.epoch !== session.epoch) return
    const { will, owed } = known?.session ?? { will: undefined }
    if (endsAfterMs(session) <= 0) await this.#settle('expiry', { session: { ...session, will, owed }, sinceMs })
    else if (known !== undefined && willAfterMs(known.session) <= 0) await this.#settle('will', known)
  }

  /** `when` says at what time something is to be settled that is due so long after the client left; undefined for not at all. */
  #pushAll(session: Session, when: (afterMs: number) => number | undefined): void {
    const name = nameOf(session)
    const owedAfterMs = session.owed === undefined ? Number.POSITIVE_INFINITY : 0
    const dues = [['owed', owedAfterMs] as const, ['will', willAfterMs(session)] as const, ['expiry', endsAfterMs(session)] as const]
    for (const [kind, afterMs] of dues) {
      const atMs = afterMs === Number.POSITIVE_INFINITY ? undefined : when(afterMs)
      if (atMs !== undefined) this.#push(atMs, kind, name, session.epoch)
    }
  }

  #push(atMs: number, kind: Due['kind'], name: string, epoch: number): void {
    if (this.#due.size > DUES_MIN + 4 * this.#away.size) this.#sweep()
    const due: Due = { atMs, order: this.#order++, kind, name, epoch }
    this.#due.push(due)
    if (this.#due.peek() === due) this.#arm()
  }

  #arm(): void {
    this.#timer?.cancel()
    const first = this.#due.peek()
    if (first === undefined || this.#stopped || this.#isGoingThrough || this.#settling.size >= SETTLING_MAX) return
    const waitMs = Math.min(Math.max(first.atMs - this.#clock.monotonic(), 0), TIMER_MS_MAX)
    this.#timer = this.#clock.after(waitMs, this.#fire)
  }

  readonly #fire = (): void => void this.#settleAllDue()

  async #settleAllDue(): Promise<void> {
    this.#isGoingThrough = true
    while (this.#settling.size < SETTLING_MAX) {
      const turn = this.#share.enter()
      if (turn !== undefined) await turn
      const first = this.#due.peek()
      if (first === undefined || first.atMs > this.#clock.monotonic() || this.#stopped) break
      this.#due.pop()
      const settling = this.#settleReady(first).finally(() => {
        this.#settling.delete(settling)
        if (this.#settling.size === SETTLING_MAX - 1) this.#arm()
      })
      this.#settling.add(settling)
    }
    this.#isGoingThrough = false
    this.#arm()
  }

  async #settleReady(due: Due): Promise<void> {
    const { kind } = due
    const found = this.#concernedBy(due)
    if (found === undefined) return
    if (this.#cluster !== undefined && !(await this.#duty?.isHere(this.#cluster.watch.groupOf(found.session), due))) return
    // It may have changed meanwhile.
    const away = this.#concernedBy(due)
    if (away !== undefined) await this.#settle(kind, away)
  }

  #isLive(due: Due): boolean {
    return this.#concernedBy(due) !== undefined
  }

  /** Undefined when the due is void. */
  #concernedBy({ kind, name, epoch }: Due): Away | undefined {
    const found = this.#away.get(name) ?? (kind === 'owed' ? this.#owing.get(name) : undefined)
    return found?.session.epoch === epoch ? found : undefined
  }

  /** Lets go of dues that are void. */
  #sweep(): void {
    const live: Due[] = []
    for (let due = this.#due.pop(); due !== undefined; due = this.#due.pop()) {
      if (this.#isLive(due)) live.push(due)
    }
    for (const due of live) this.#due.push(due)
  }

  async #settle(kind: Due['kind'], away: Away): Promise<void> {
    const { session } = away
    try {
      if (kind === 'orphan') {
        await this.leave(session, true)
        return
      }
      await this.settleOwed(session)
      if (kind === 'owed') return
      if (session.will !== undefined) await this.#publishWill(session, session.will)
      if (kind === 'expiry') await this.#end(session)
    } catch (error) {
      this.#logger.log('warn', `the ${kind} of a session is due and could not be settled, trying again`, {
        client: session.clientId,
        error: messageOf(error),
      })
      this.#push(this.#clock.monotonic() + RETRY_MS, kind, nameOf(session), session.epoch)
    }
  }

  /** `session`: the one whose will it is, with its epoch. */
  #publishWill(session: Session, will: Will): Promise<void> {
    const name = nameOf(session)
    const turn = `${name}\0${session.epoch}`
    const known = this.#publishing.get(turn)
    if (known !== undefined) return known
    const published = this.#wills
      .publishHeld(session, will)
      .then(() => {
        const away = this.#away.get(name)
        if (away === undefined) return
        const isOwed = away.session.owed?.epoch === session.epoch
        if (isOwed || away.session.epoch === session.epoch)
          this.#away.set(name, { ...away, session: { ...away.session, [isOwed ? 'owed' : 'will']: undefined } })
      })
      .finally(() => this.#publishing.delete(turn))
    this.#publishing.set(turn, published)
    return published
  }

  async #end(session: Session): Promise<void> {
    // A session that lives no longer than its connection was ended in meta when it was closed, or when its will was taken.
    const lives = session.expirySeconds > 0
    await this.#shares.ending(session.clientId)
    const ended = lives ? await this.#meta.endSession(session, session.uid, session.epoch) : DONE
    const name = nameOf(session)
    if (this.#away.get(name)?.session.epoch === session.epoch) this.#away.delete(name)
    if (ended.kind === 'fenced') return
    if (lives) this.#events.tell('sessionExpired', session.clientId, {})
    this.#shares.ended([session.uid])
    await this.#store.forget([session.uid])
  }
}

/** Neither a tenant nor a client id has a NUL in it. */
const nameOf = ({ tenant, clientId }: SessionKey): string => `${tenant}\0${clientId}`

/** How long the session lives without its client; Infinity for ever. */
const endsAfterMs = ({ expirySeconds }: Session): number =>
  expirySeconds === EXPIRY_NEVER ? Number.POSITIVE_INFINITY : expirySeconds * 1000

/** A will is due after its delay or at the end of the session, whichever comes first [MQTT-3.1.3-9]; Infinity without one. */
const willAfterMs = (session: Session): number =>
  session.will === undefined ? Number.POSITIVE_INFINITY : Math.min(session.will.delaySeconds * 1000, endsAfterMs(session))
