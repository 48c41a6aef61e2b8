// SPDX-License-Identifier: Apache-2.0
// The session checker accepts correct takeovers, and detects stale owners, lost writes and duplicate will messages (Q9, Q11, Q12, Q13).
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { must } from '#base/assert'
import type { Cursor, Session, Subscription } from '#contract/record/session'
import { checkSessions } from '../../../../sim/cluster/meta/session/session-checker.ts'
import { SessionBroken } from '../../../../sim/cluster/meta/session/session-history.ts'
import { type CallOutcome, type SessionAction, SessionLedger, taggedOwner } from '../../../../sim/cluster/meta/session/session-ledger.ts'

const CLIENT = 'client-1'
const FILTER = 'c'
const HOUR_SECONDS = 3600

interface Given {
  readonly node?: number
  readonly cleanStart?: boolean
  readonly expirySeconds?: number
  readonly hasWill?: boolean
  readonly present?: boolean
  readonly uid?: number
  readonly previous?: Session | undefined
  readonly subscriptions?: readonly number[]
  readonly cursors?: readonly Cursor[]
  readonly pendingWill?: Session['pendingWill']
}

/** Builds a history call by call: each takes from `at` to `at + 1`. */
class Scenario {
  readonly ledger = new SessionLedger()
  #at = 0

  open(epoch: number, given: Given = {}): Session {
    const { node = 1, cleanStart = false, expirySeconds = HOUR_SECONDS, hasWill = false, present = false, uid = 1, previous } = given
    const tag = this.ledger.nextTag()
    const owner = taggedOwner({ node, bootEpoch: 1 }, tag)
    const will = hasWill ? { ...WILL, payload: Buffer.from(String(tag)) } : undefined
    const key = { tenant: 'default', clientId: CLIENT }
    const opening = this.ledger.opening(tag, { ...key, owner, cleanStart, expirySeconds, will, nowMs: 0 }, ++this.#at)
    const session = { ...key, uid, epoch, owner, expirySeconds, disconnectedAtMs: 0, will, pendingWill: given.pendingWill }
    const subscriptions = (given.subscriptions ?? []).map((identifier) => ({ ...PLAIN, filter: FILTER, identifier }))
    this.ledger.told(opening, { session, present, previous, subscriptions, cursors: given.cursors ?? [] }, ++this.#at)
    return session
  }

  takeOver(epoch: number, previous: Session, given: Given = {}): Session {
    return this.open(epoch, { present: true, uid: previous.uid, previous, ...given })
  }

  subscribe({ epoch }: Session, identifier: number, outcome: CallOutcome = 'done'): void {
    this.call(epoch, { kind: 'subscriptions', set: new Map([[FILTER, identifier]]) }, outcome)
  }

  call(epoch: number, action: SessionAction, outcome: CallOutcome = 'done', will?: Session['will']): void {
    const call = this.ledger.call(CLIENT, epoch, action, ++this.#at)
    call.outcome = outcome
    call.will = will
    if (outcome !== 'unknown') call.returned = ++this.#at
  }

  save({ uid, epoch }: Session, cursor: Cursor, outcome: CallOutcome = 'done'): void {
    const saving = this.ledger.saving(uid, epoch, cursor, ++this.#at)
    saving.outcome = outcome
    if (outcome !== 'unknown') saving.returned = ++this.#at
  }

  list(...sessions: readonly Session[]): void {
    this.ledger.listings.push({ called: ++this.#at, returned: ++this.#at, sessions })
  }

  holds(): void {
    checkSessions(this.ledger)
  }

  isBroken(by: RegExp): void {
    assert.throws(
      () => checkSessions(this.ledger),
      (error) => error instanceof SessionBroken && by.test(error.message),
    )
  }
}

const PLAIN: Omit<Subscription, 'filter' | 'identifier'> = { qos: 1, noLocal: false, retainAsPublished: false, since: [] }
const WILL = { topic: 'will', qos: 1, retain: false, headers: Buffer.alloc(0), delaySeconds: 0, messageExpirySeconds: undefined }

const cursor = (next: number): Cursor => ({
  log: 1,
  next,
  seen: next,
  inFlight: [{ position: next, packetId: next, order: 0, qos: 1, released: false }],
})

it("Q9: a takeover that sees the previous owner's acknowledged writes and fences it is accepted", () => {
  const scenario = new Scenario()
  const first = scenario.open(1)
  scenario.subscribe(first, 7)
  scenario.save(first, cursor(5))
  const second = scenario.takeOver(2, first, { node: 2, subscriptions: [7], cursors: [cursor(5)] })
  scenario.subscribe(first, 8, 'fenced')
  scenario.save(first, cursor(6))
  scenario.list(second)
  scenario.takeOver(3, second, { subscriptions: [7], cursors: [cursor(5)] })
  scenario.holds()
})

it('Q13: a pending will message may be claimed late, but a lost or duplicated one is detected', () => {
  const begin = () => {
    const scenario = new Scenario()
    const first = scenario.open(1, { hasWill: true })
    const pendingWill = { uid: 1, epoch: 1, will: must(first.will, 'it has one') }
    return { scenario, pendingWill, second: scenario.takeOver(2, first, { pendingWill }) }
  }
  const late = begin()
  const third = late.scenario.takeOver(3, late.second, { pendingWill: late.pendingWill })
  late.scenario.call(1, { kind: 'takePendingWill' }, 'done', late.pendingWill.will)
  late.scenario.takeOver(4, third)
  late.scenario.holds()
  late.scenario.call(1, { kind: 'takePendingWill' }, 'done', late.pendingWill.will)
  late.scenario.isBroken(/was given to .* and to/)
  const lost = begin()
  lost.scenario.takeOver(3, lost.second)
  lost.scenario.isBroken(/does not owe the will of epoch 1/)
})

it('Q9: an epoch with two owners, and one that does not rise, are found', () => {
  const same = new Scenario()
  same.takeOver(1, same.open(1))
  same.isBroken(/two owners/)
  const lower = new Scenario()
  lower.open(2)
  lower.open(1)
  lower.isBroken(/after epoch 2 had been told/)
})

it('Q9: an applied write of a stale owner is detected, and so is a fenced write of the current owner', () => {
  const displaced = new Scenario()
  const first = displaced.open(1)
  displaced.takeOver(2, first)
  displaced.subscribe(first, 8)
  displaced.isBroken(/although epoch 2 had been told/)
  const owner = new Scenario()
  owner.subscribe(owner.open(1), 8, 'fenced')
  owner.isBroken(/there is no other owner/)
})

it('Q9: the next owner must see acknowledged subscriptions, must not see refused ones, and may see unknown ones', () => {
  const lost = new Scenario()
  const first = lost.open(1)
  lost.subscribe(first, 7)
  lost.takeOver(2, first)
  lost.isBroken(/finds c with 0, not 7/)
  const refused = new Scenario()
  const owner = refused.open(1)
  refused.subscribe(owner, 7, 'refused')
  refused.takeOver(2, owner, { subscriptions: [7] })
  refused.isBroken(/finds c with 7, not 0/)
  for (const subscriptions of [[], [7]]) {
    const unknown = new Scenario()
    const opened = unknown.open(1)
    unknown.subscribe(opened, 7, 'unknown')
    unknown.takeOver(2, opened, { subscriptions })
    unknown.holds()
  }
})

it('Q9: an acknowledged cursor that is lost, and one that an old owner has overwritten, are found', () => {
  const lost = new Scenario()
  const first = lost.open(1)
  lost.save(first, cursor(5))
  lost.save(first, cursor(6))
  lost.takeOver(2, first, { cursors: [cursor(5)] })
  lost.isBroken(/at 5, after 6 of epoch 1/)
  const overwritten = new Scenario()
  const old = overwritten.open(1)
  const owner = overwritten.takeOver(2, old)
  overwritten.save(owner, cursor(9))
  overwritten.save(old, cursor(4))
  overwritten.takeOver(3, owner, { cursors: [cursor(4)] })
  overwritten.isBroken(/at 4, after 9 of epoch 2/)
})

it('Q9: a cursor saved by a stale owner after the takeover is detected', () => {
  const scenario = new Scenario()
  const old = scenario.open(1)
  const owner = scenario.takeOver(2, old)
  scenario.save(old, cursor(4))
  scenario.takeOver(3, owner, { cursors: [cursor(4)] })
  scenario.isBroken(/at 4, after undefined of epoch 2/)
})

it('Q6: a cursor whose in-flight packet ids differ from the saved ones is detected', () => {
  const scenario = new Scenario()
  const first = scenario.open(1)
  scenario.save(first, cursor(5))
  scenario.takeOver(2, first, { cursors: [{ ...cursor(5), inFlight: [] }] })
  scenario.isBroken(/which nobody has saved/)
})

it('Q11: a live session reported as new, and an expired one reported as present, are detected', () => {
  const forgotten = new Scenario()
  const first = forgotten.open(1)
  forgotten.open(2, { uid: 2, previous: first })
  forgotten.isBroken(/is told that its session is new/)
  const vanished = new Scenario()
  vanished.open(1)
  vanished.open(2, { uid: 2 })
  vanished.isBroken(/finds no session/)
  const expired = new Scenario()
  const gone = expired.open(1)
  expired.call(1, { kind: 'close', nowMs: -2000, expirySeconds: 1, keepWill: false })
  expired.takeOver(2, { ...gone, owner: undefined, disconnectedAtMs: -2000, expirySeconds: 1 })
  expired.isBroken(/is told that its session is present/)
})

it('Q12: a clean start that keeps earlier state is detected', () => {
  const scenario = new Scenario()
  const first = scenario.open(1)
  scenario.subscribe(first, 7)
  scenario.open(2, { cleanStart: true, uid: 2, previous: first, subscriptions: [7] })
  scenario.isBroken(/the state of an earlier session/)
})

it('Q13: a will message claimed twice, after cancellation, or never is detected', () => {
  const twice = new Scenario()
  const first = twice.open(1, { hasWill: true })
  twice.call(1, { kind: 'takeWill' }, 'done', first.will)
  twice.takeOver(2, first)
  twice.isBroken(/was given to who took it from epoch 1 of client-1, and to epoch 2/)
  const cancelled = new Scenario()
  const owner = cancelled.open(1, { hasWill: true })
  cancelled.call(1, { kind: 'close', nowMs: 5, expirySeconds: HOUR_SECONDS, keepWill: false })
  cancelled.call(1, { kind: 'takeWill' }, 'done', owner.will)
  cancelled.isBroken(/although it was cancelled/)
  const lost = new Scenario()
  const opened = lost.open(1, { hasWill: true })
  lost.takeOver(2, { ...opened, will: undefined })
  lost.isBroken(/whose will is lost/)
})

it('Q9: a listing that omits a session which existed throughout is detected', () => {
  const scenario = new Scenario()
  scenario.open(1)
  scenario.list()
  scenario.isBroken(/a list of/)
})
