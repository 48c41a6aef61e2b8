// SPDX-License-Identifier: Apache-2.0
// Checks that session responses fit one order of takeovers (Q9): epochs rise, each has one owner, stale epochs cannot write, and the next
// owner gets all acknowledged state and a correct Session Present (Q11). Sessions never expire early (Q12), and each will is taken once
// (Q13).
import { EXPIRY_NEVER, type Session } from '#contract/record/session'
import { checkCursors } from './cursor-checker.ts'
import { FILTERS } from './held-session.ts'
import { epochOf, SessionBroken, SessionHistory } from './session-history.ts'
import type { AnsweredOpening, Listing, SessionAction, SessionCall, SessionLedger } from './session-ledger.ts'

/** Throws on the first violation. */
export function checkSessions(ledger: SessionLedger): void {
  const history = new SessionHistory(ledger)
  checkOrder(history)
  for (const clientId of history.clients()) {
    const openings = history.answeredOf(clientId)
    for (const [at, opening] of openings.entries()) {
      checkPrevious(history, opening, openings[at - 1])
      checkOwed(history, opening, openings[at + 1])
      if (opening.told.present) checkSubscriptions(history, opening, openings[at - 1])
      else if (opening.told.subscriptions.length + opening.told.cursors.length > 0)
        broken(opening, 'begins with the state of an earlier session')
    }
  }
  for (const call of ledger.calls) checkFence(history, call)
  for (const listing of ledger.listings) checkListing(history, listing)
  checkWills(history)
  checkCursors(history)
}

/** One group assigns all epochs, so a later open has a higher epoch, even for another client. */
function checkOrder({ told }: SessionHistory): void {
  const returns = [...told].sort((a, b) => a.returned - b.returned)
  let latest = 0
  let at = 0
  for (const opening of [...told].sort((a, b) => a.called - b.called)) {
    for (let before = returns[at]; before !== undefined && before.returned < opening.called; before = returns[++at])
      latest = Math.max(latest, epochOf(before))
    if (epochOf(opening) <= latest) broken(opening, `was opened after epoch ${latest} had been told`)
  }
}

/** `last` is the latest acknowledged open before this one. */
function checkPrevious(history: SessionHistory, opening: AnsweredOpening, last: AnsweredOpening | undefined): void {
  const { told, request } = opening
  const { previous, present, isRecovered } = told
  if (isRecovered) return
  const goesOn = !request.cleanStart && previous !== undefined && isAlive(previous, request.nowMs)
  if (present !== goesOn) broken(opening, `is told that its session is ${present ? 'present' : 'new'}, after ${describe(previous)}`)
  if (present ? told.session.uid !== previous?.uid : told.session.uid === previous?.uid)
    broken(opening, `has uid ${told.session.uid}, after ${describe(previous)}`)
  if (previous === undefined) {
    if (last !== undefined && !history.mayHaveEnded(request.clientId, epochOf(last), opening.returned))
      broken(opening, `finds no session, although that of epoch ${epochOf(last)} was not ended`)
    return
  }
  if (previous.epoch >= told.session.epoch || previous.epoch < (last === undefined ? 0 : epochOf(last)))
    broken(opening, `follows on ${describe(previous)}, not on ${describe(last?.told.session)}`)
  if (previous.epoch === last?.told.session.epoch) checkLeft(history, opening, last, previous)
  else if (!history.mayFollowOther(opening)) broken(opening, `follows on ${describe(previous)}, which nobody has opened`)
}

/** A pending will passes from open to open until it is taken or the session ends. */
function checkOwed(history: SessionHistory, { told }: AnsweredOpening, next: AnsweredOpening | undefined): void {
  const { pendingWill, clientId, epoch } = told.session
  if (pendingWill === undefined || next === undefined || next.told.session.pendingWill?.epoch === pendingWill.epoch) return
  const isTaken = history.callsOf(pendingWill.epoch).some(({ action, called }) => isTake(action) && called < next.returned)
  if (!isTaken && !history.mayHaveEnded(clientId, epoch, next.returned))
    broken(next, `does not owe the will of epoch ${pendingWill.epoch}, which nobody has taken`)
}

/** Checks that the state left by an owner includes all its acknowledged writes. */
function checkLeft(history: SessionHistory, opening: AnsweredOpening, last: AnsweredOpening, left: Session): void {
  const calls = history.callsOf(left.epoch).filter(({ called }) => called < opening.returned)
  const closes = calls.flatMap(({ action, outcome }) => (action.kind === 'close' ? [{ ...action, outcome }] : []))
  const isClosed = left.owner === undefined
  if (isClosed ? closes.length === 0 : closes.some(({ outcome }) => outcome === 'done'))
    broken(opening, `finds ${describe(left)}, which was ${isClosed ? 'not ' : ''}closed`)
  const ends = isClosed ? closes : [{ nowMs: 0, expirySeconds: last.request.expirySeconds }]
  if (!ends.some(({ nowMs, expirySeconds }) => nowMs === left.disconnectedAtMs && expirySeconds === left.expirySeconds))
    broken(opening, `finds ${describe(left)}, with an end that nobody has given it`)
  if (left.uid !== last.told.session.uid) broken(opening, `finds ${describe(left)}, which had uid ${last.told.session.uid}`)
  if (left.will !== undefined && left.will.payload.toString() !== String(last.tag))
    broken(opening, `finds ${describe(left)}, with the will of another`)
  const taken = calls.some(({ action }) => action.kind === 'takeWill' || (action.kind === 'close' && !action.keepWill))
  if (left.will === undefined && last.request.will !== undefined && !taken) broken(opening, `finds ${describe(left)}, whose will is lost`)
}

/**
 * Each filter must have the last owner's last acknowledged value, its inherited value if it wrote none, or that of an unacknowledged write.
 */
function checkSubscriptions(history: SessionHistory, opening: AnsweredOpening, last: AnsweredOpening | undefined): void {
  const { session } = opening.told
  const before = last?.told.session.uid === session.uid ? last : undefined
  const writes = before === undefined ? [] : history.callsOf(epochOf(before)).filter(({ called }) => called < opening.returned)
  for (const filter of FILTERS) {
    const of = ({ action }: SessionCall): number | undefined => (action.kind === 'subscriptions' ? action.set.get(filter) : undefined)
    const ofFilter = writes.filter((write) => of(write) !== undefined)
    // The writes were sequential, but an unacknowledged one may apply at any time.
    const latest = ofFilter.findLast(({ outcome }) => outcome === 'done')
    const allowed = ofFilter.filter(({ outcome }) => outcome === 'unknown').map(of)
    allowed.push(latest === undefined ? (before === undefined ? 0 : identifierOf(before, filter)) : of(latest))
    const found = identifierOf(opening, filter)
    if (!allowed.includes(found)) broken(opening, `finds ${filter} with ${found}, not ${allowed.join(' or ')}`)
  }
}

/** 0 when there is no such subscription. */
const identifierOf = ({ told }: AnsweredOpening, filter: string): number =>
  told.subscriptions.find((subscription) => subscription.filter === filter)?.identifier ?? 0

/** A call must be fenced after a higher epoch was acknowledged. It may be fenced only if one may exist or the session has ended. */
function checkFence(history: SessionHistory, call: SessionCall): void {
  const { clientId, epoch, action, outcome } = call
  if ((outcome !== 'done' && outcome !== 'fenced') || action.kind === 'takePendingWill') return
  const openings = history.answeredOf(clientId)
  const current = openings.findLast(({ returned }) => returned < call.called)
  const told = `${action.kind} of ${clientId} in the name of epoch ${epoch}`
  if (outcome === 'done') {
    if (current === undefined || epochOf(current) <= epoch) return
    // Ending a session is idempotent.
    if (action.kind === 'end' && history.mayHaveEnded(clientId, epochOf(current), call.returned)) return
    throw new SessionBroken(`${told} was done, although epoch ${epochOf(current)} had been told`)
  }
  const displaced =
    openings.some((opening) => epochOf(opening) > epoch && opening.called < call.returned) ||
    history.unknownOf(clientId).some(({ called }) => called < call.returned)
  if (displaced || history.mayHaveEnded(clientId, epoch, call.returned)) return
  if (action.kind === 'takeWill' && !isWillOwed(history, call)) return
  throw new SessionBroken(`${told} was fenced, although there is no other owner`)
}

/** Whether this call must return the will: one was set, and no other call can have taken it. */
function isWillOwed(history: SessionHistory, asked: SessionCall): boolean {
  const opening = history.answeredOf(asked.clientId).find((candidate) => epochOf(candidate) === asked.epoch)
  if (opening?.request.will === undefined) return false
  return !history
    .callsOf(asked.epoch)
    .some((call) => call !== asked && (call.action.kind === 'takeWill' || (call.action.kind === 'close' && !call.action.keepWill)))
}

/** A session that existed throughout a listing must appear in it. */
function checkListing(history: SessionHistory, { called, returned, sessions }: Listing): void {
  for (const clientId of history.clients()) {
    const last = history.answeredOf(clientId).findLast((opening) => opening.returned < called)
    if (last === undefined || history.mayHaveEnded(clientId, epochOf(last), returned)) continue
    const listed = sessions.find((session) => session.clientId === clientId)
    if (listed === undefined || listed.epoch < epochOf(last))
      throw new SessionBroken(`a list of ${called.toFixed(3)} has ${describe(listed)}, not ${describe(last.told.session)}`)
  }
}

/**
 * A will goes to the call that takes it, or to the next open unless that leaves it pending. A close that discards it gives it to no one.
 */
function checkWills(history: SessionHistory): void {
  const given = new Map<string, string>()
  // An open that was applied twice creates two sessions, each with a will.
  const give = (will: Buffer, from: number, to: string, called: number): void => {
    const tag = will.toString()
    const other = given.get(`${tag} ${from}`)
    if (other !== undefined) throw new SessionBroken(`the will of opening ${tag} was given to ${other}, and to ${to}`)
    given.set(`${tag} ${from}`, to)
    const opening = history.told.find((candidate) => String(candidate.tag) === tag)
    const cancelled = opening && history.callsOf(epochOf(opening)).find(isCancelled)
    if (cancelled !== undefined && cancelled.returned < called)
      throw new SessionBroken(`the will of opening ${tag} was given to ${to}, although it was cancelled`)
  }
  for (const { will, clientId, epoch, called } of history.ledger.calls)
    if (will !== undefined) give(will.payload, epoch, `who took it from epoch ${epoch} of ${clientId}`, called)
  for (const { told, called } of history.told)
    if (told.previous?.will !== undefined && told.session.pendingWill?.epoch !== told.previous.epoch)
      give(told.previous.will.payload, told.previous.epoch, `epoch ${told.session.epoch} of ${told.session.clientId}`, called)
}

const isTake = ({ kind }: SessionAction): boolean => kind === 'takeWill' || kind === 'takePendingWill'

const isCancelled = ({ action, outcome }: SessionCall): boolean => action.kind === 'close' && !action.keepWill && outcome === 'done'

/** Whether the session is unexpired at `nowMs` on the caller's clock. */
function isAlive({ expirySeconds, owner, disconnectedAtMs }: Session, nowMs: number): boolean {
  if (expirySeconds === 0 || owner !== undefined || expirySeconds === EXPIRY_NEVER) return expirySeconds !== 0
  return disconnectedAtMs + expirySeconds * 1000 > nowMs
}

function describe(session: Session | undefined): string {
  if (session === undefined) return 'no session'
  const { uid, epoch, owner, expirySeconds, disconnectedAtMs } = session
  return `epoch ${epoch} of uid ${uid} (${owner === undefined ? `away since ${disconnectedAtMs}` : 'open'}, expiry ${expirySeconds} s)`
}

function broken({ tag, called, request, told }: AnsweredOpening, text: string): never {
  throw new SessionBroken(`opening ${tag} of ${called.toFixed(3)}, epoch ${told.session.epoch} of ${request.clientId}, ${text}`)
}
