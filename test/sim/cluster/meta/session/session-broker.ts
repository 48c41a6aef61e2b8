// SPDX-License-Identifier: Apache-2.0
// A stand-in for one process's broker. It takes over sessions, writes to them even after an unnoticed takeover, and handles the wills and
// expiry of offline sessions. It knows only what the meta service returns.
import { assert } from '#base/assert'
import type { Component } from '#base/component'
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { MetaClient } from '#contract/client/meta-client'
import { type BrokerIdentity, type Cursor, EXPIRY_NEVER, type Session, type SessionKey, type Will } from '#contract/record/session'
import type { Incarnation } from '../../../world/incarnation.ts'
import type { SimRandom } from '../../../world/random.ts'
import type { World } from '../../../world/world.ts'
import type { SessionBehaviour } from '../meta-configuration.ts'
import { HeldSession, type SessionHost } from './held-session.ts'
import { bootEpochOf, type CallOutcome, type SessionAction, type SessionCall, type SessionLedger, taggedOwner } from './session-ledger.ts'

const TENANT = 'default'
const EXPIRY_SECONDS = [0, 2, 6, 3600, EXPIRY_NEVER] as const
const WILL_DELAY_SECONDS = [0, 1, 5] as const
const CLEAN_RATIO = 0.15
const WILL_RATIO = 0.6
const PAGE = 2

/** Errors that guarantee that the call never takes effect. */
const REFUSED: readonly unknown[] = [ERROR_CODES.notLeader, ERROR_CODES.notReady, ERROR_CODES.proposalDropped, ERROR_CODES.stopping]

export class SessionBroker implements Component, SessionHost {
  readonly name = 'sessions'
  readonly incarnation: Incarnation
  readonly random: SimRandom
  readonly behaviour: SessionBehaviour
  readonly ledger: SessionLedger
  readonly #world: World
  readonly #clock: Clock
  readonly #meta: MetaClient
  #identity: BrokerIdentity | undefined
  #stopped = false
  #open = 0

  constructor(
    world: World,
    random: SimRandom,
    incarnation: Incarnation,
    clock: Clock,
    meta: MetaClient,
    ledger: SessionLedger,
    behaviour: SessionBehaviour,
  ) {
    this.#world = world
    this.random = random
    this.incarnation = incarnation
    this.#clock = clock
    this.#meta = meta
    this.ledger = ledger
    this.behaviour = behaviour
  }

  /** Does not wait, so that the node starts even if the broker cannot register or list sessions. */
  async start(): Promise<void> {
    void this.#begin()
  }

  async stop(): Promise<void> {
    this.rest()
  }

  /** Stops starting new operations. */
  rest(): void {
    this.#stopped = true
  }

  get stopped(): boolean {
    return this.#stopped
  }

  /** Whether no operation is in flight. */
  get idle(): boolean {
    return this.#stopped && this.#open === 0
  }

  get ready(): boolean {
    return this.#identity !== undefined && !this.#stopped && this.incarnation.alive
  }

  now(): number {
    return this.#clock.realtime()
  }

  /** Takes over a client's session. */
  async visit(clientId: string, cleanStart: boolean): Promise<void> {
    const identity = this.#identity
    if (identity === undefined) return
    const { ledger, random } = this
    const tag = ledger.nextTag()
    const will = random.chance(WILL_RATIO) ? willOf(tag, random.pick(WILL_DELAY_SECONDS)) : undefined
    const owner = taggedOwner(identity, tag)
    const expirySeconds = random.pick(EXPIRY_SECONDS)
    const request = { tenant: TENANT, clientId, owner, cleanStart, expirySeconds, will, nowMs: this.now() }
    const opening = ledger.opening(tag, request, this.#world.nowMs)
    const told = await this.#tried(() => this.#meta.openOwnSession(request, NOBODY))
    if (typeof told === 'string') return
    assert(!('foreign' in told), 'no session belongs to a user')
    ledger.told(opening, told, this.#world.nowMs)
    await this.#takePendingWill(told.session)
    new HeldSession(this, told.session).begin()
  }

  /** Takes the pending will, regardless of who owns the session now. */
  async #takePendingWill({ clientId, pendingWill }: Session): Promise<void> {
    if (pendingWill !== undefined)
      await this.write({ clientId, uid: pendingWill.uid, epoch: pendingWill.epoch }, { kind: 'takePendingWill' })
  }

  async write({ clientId, uid, epoch }: Pick<Session, 'clientId' | 'uid' | 'epoch'>, action: SessionAction): Promise<CallOutcome> {
    const call = this.ledger.call(clientId, epoch, action, this.#world.nowMs)
    call.outcome = await this.#tried(() => this.#ask({ tenant: TENANT, clientId }, uid, call))
    if (call.outcome !== 'unknown') call.returned = this.#world.nowMs
    return call.outcome
  }

  async saveCursor({ uid, epoch }: Session, cursor: Cursor): Promise<void> {
    const saving = this.ledger.saving(uid, epoch, cursor, this.#world.nowMs)
    saving.outcome = await this.#tried(async () => {
      await this.#meta.saveCursors([{ uid, epoch, cursors: [cursor] }])
      return 'done' as const
    })
    if (saving.outcome !== 'unknown') saving.returned = this.#world.nowMs
  }

  /** Schedules work in this incarnation, unless the broker has stopped by then. */
  later(delayMs: number, act: () => Promise<void>): void {
    this.#world.schedule('client', this.incarnation, delayMs, () => {
      if (!this.#stopped) void act()
    })
  }

  /** Handles the will and expiry of an offline session, unless it has been taken over. */
  settle(session: Session): void {
    const { will, expirySeconds, disconnectedAtMs } = session
    void this.#takePendingWill(session)
    const endsInMs = expirySeconds === EXPIRY_NEVER ? Number.POSITIVE_INFINITY : disconnectedAtMs + expirySeconds * 1000 - this.now()
    if (will !== undefined) {
      const dueInMs = Math.min(endsInMs, disconnectedAtMs + will.delaySeconds * 1000 - this.now())
      this.later(Math.max(0, dueInMs), async () => {
        await this.write(session, { kind: 'takeWill' })
      })
    }
    if (expirySeconds > 0 && endsInMs !== Number.POSITIVE_INFINITY) {
      this.later(Math.max(0, endsInMs), async () => {
        // The clock may have been stepped meanwhile.
        if (disconnectedAtMs + expirySeconds * 1000 <= this.now()) await this.write(session, { kind: 'end' })
      })
    }
  }

  /** Startup recovery: closes the sessions of earlier incarnations, and schedules the timers of unowned ones. */
  async #begin(): Promise<void> {
    const { incarnation, behaviour } = this
    const identity = await this.#tried(() => this.#meta.registerNode(incarnation.node, this.now()))
    if (typeof identity === 'string') return
    this.#identity = identity
    for (const session of await this.#list()) {
      if (session.owner === undefined) this.settle(session)
      else if (session.owner.node === incarnation.node && bootEpochOf(session.owner) < identity.bootEpoch) await this.leave(session, true)
    }
    this.later(this.random.delayMs(behaviour.visitMs), () => this.#act())
  }

  async leave(session: Session, keepWill: boolean, expirySeconds = session.expirySeconds): Promise<void> {
    const nowMs = this.now()
    const outcome = await this.write(session, { kind: 'close', nowMs, expirySeconds, keepWill })
    if (outcome !== 'done') return
    this.settle({ ...session, owner: undefined, disconnectedAtMs: nowMs, expirySeconds, will: keepWill ? session.will : undefined })
  }

  async #act(): Promise<void> {
    const { random, behaviour } = this
    const clientId = clientOf(random.range(0, behaviour.clients - 1))
    // Not awaited, because a broker serves many clients concurrently.
    if (random.chance(behaviour.listRatio)) void this.#list()
    else void this.visit(clientId, random.chance(CLEAN_RATIO))
    this.later(random.delayMs(behaviour.visitMs), () => this.#act())
  }

  /** Lists all sessions, or none if the read fails. */
  async #list(): Promise<readonly Session[]> {
    const called = this.#world.nowMs
    const sessions: Session[] = []
    for (let after: SessionKey | undefined; ; after = sessions.at(-1)) {
      const page = await this.#tried(() => this.#meta.sessions(after, PAGE))
      if (typeof page === 'string') return []
      if (page.length === 0) break
      sessions.push(...page)
    }
    this.ledger.listings.push({ called, returned: this.#world.nowMs, sessions })
    return sessions
  }

  async #ask(key: SessionKey, uid: number, call: SessionCall): Promise<'done' | 'fenced'> {
    const meta = this.#meta
    const { epoch, action } = call
    switch (action.kind) {
      case 'subscriptions': {
        const added = [...action.set].filter(([, identifier]) => identifier > 0)
        if (added.length === 0) return (await meta.unsubscribe(key, epoch, [...action.set.keys()])).kind
        const subscriptions = added.map(([filter, identifier]) => ({ ...PLAIN, filter, identifier }))
        return (await meta.subscribe(key, epoch, subscriptions)).kind
      }
      case 'close': {
        const { nowMs, expirySeconds, keepWill } = action
        return (await meta.closeSession({ ...key, epoch, nowMs, expirySeconds, keepWill })).kind
      }
      case 'takeWill':
      case 'takePendingWill':
        call.will = await meta.takeWill(key, uid, epoch)
        return call.will === undefined ? 'fenced' : 'done'
      case 'end':
        return (await meta.endSession(key, uid, epoch)).kind
    }
  }

  async #tried<T>(call: () => Promise<T>): Promise<T | 'refused' | 'unknown'> {
    this.#open++
    try {
      return await call()
    } catch (error) {
      if (isPlatformError(error, ERROR_CODES.outcomeUnknown)) return 'unknown'
      if (!isPlatformError(error) || !REFUSED.includes(error.code)) this.#world.fail(error)
      return 'refused'
    } finally {
      this.#open--
    }
  }
}

export const clientOf = (at: number): string => `client-${at + 1}`

const NOBODY = { user: undefined, insteadOf: undefined } as const

const PLAIN = { qos: 1, noLocal: false, retainAsPublished: false, since: [] } as const

const willOf = (tag: number, delaySeconds: number): Will => ({
  topic: 'will',
  qos: 1,
  retain: false,
  payload: Buffer.from(String(tag)),
  headers: Buffer.alloc(0),
  delaySeconds,
  messageExpirySeconds: undefined,
})
