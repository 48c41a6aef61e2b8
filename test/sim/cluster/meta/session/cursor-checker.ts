// SPDX-License-Identifier: Apache-2.0
// Checks that a session's next owner gets exactly the acknowledged cursors, and that no earlier owner overwrites them (Q8, Q9). Cursors
// change owner through a separate claim after the takeover.
import type { Cursor } from '#contract/record/session'
import { epochOf, listOf, SessionBroken, type SessionHistory } from './session-history.ts'
import type { AnsweredOpening, CursorSaving } from './session-ledger.ts'

/** A cursor value that was saved, or observed by a takeover. */
interface CursorValue {
  readonly epoch: number
  /** Undefined if there was no cursor. */
  readonly next: number | undefined
  readonly called: number
  readonly returned: number
}

export function checkCursors(history: SessionHistory): void {
  const savings = new Map<number, CursorSaving[]>()
  for (const saving of history.ledger.savings) if (saving.outcome !== 'refused') listOf(savings, saving.uid).push(saving)
  const openings = new Map<number, AnsweredOpening[]>()
  for (const opening of history.told) listOf(openings, opening.told.session.uid).push(opening)
  for (const [uid, ofUid] of openings) {
    const logs = new Set(
      [...(savings.get(uid) ?? []), ...ofUid.flatMap(({ told }) => told.cursors.map((cursor) => ({ cursor })))].map(logOf),
    )
    for (const log of logs) {
      const saved = (savings.get(uid) ?? []).filter(({ cursor }) => cursor.log === log)
      for (const opening of ofUid) if (opening.told.present) checkTakeover(history, opening, log, saved, ofUid)
    }
  }
}

function checkTakeover(
  history: SessionHistory,
  opening: AnsweredOpening,
  log: number,
  saved: readonly CursorSaving[],
  openings: readonly AnsweredOpening[],
): void {
  const found = opening.told.cursors.find((cursor) => cursor.log === log)
  const saving = saved.find(({ cursor }) => cursor.next === found?.next)
  if (found !== undefined && JSON.stringify(found) !== JSON.stringify(saving?.cursor))
    broken(opening, log, `${JSON.stringify(found)}, which nobody has saved`)
  // Another broker may end the session between the open and the claim, which discards its cursors.
  if (mayHaveEnded(history, opening)) return
  // Another broker may also have taken the session over and saved cursors.
  if (saving !== undefined && saving.epoch >= epochOf(opening)) {
    if (saving.called >= opening.returned) broken(opening, log, `${found?.next}, which was saved later`)
    return
  }
  for (const place of valuesBefore(history, opening, log, saved, openings)) {
    if (place.next === found?.next) continue
    const isOlder = saving === undefined ? place.next !== undefined : saving.epoch < place.epoch || saving.returned < place.called
    if (isOlder) broken(opening, log, `${found?.next}, after ${place.next} of epoch ${place.epoch}`)
  }
}

function mayHaveEnded(history: SessionHistory, opening: AnsweredOpening): boolean {
  const { clientId } = opening.request
  if (history.mayHaveEnded(clientId, epochOf(opening), opening.returned)) return true
  const later = history.answeredOf(clientId).filter((other) => epochOf(other) > epochOf(opening))
  const isNext = later[0]?.told.previous?.epoch === epochOf(opening)
  if (isNext && later[0] !== undefined && later[0].called >= opening.returned) return false
  return [...later.filter(({ told }) => !told.present), ...history.unknownOf(clientId)].some(({ called }) => called < opening.returned)
}

/** The cursor values that certainly predate the open: saved by their owner at the time, or observed by a takeover. */
function valuesBefore(
  history: SessionHistory,
  opening: AnsweredOpening,
  log: number,
  saved: readonly CursorSaving[],
  openings: readonly AnsweredOpening[],
): readonly CursorValue[] {
  const places: CursorValue[] = []
  for (const { epoch, cursor, called, returned, outcome } of saved) {
    if (outcome !== 'done' || epoch >= epochOf(opening) || returned >= opening.called) continue
    if (!mayBeFenced(history, epoch, returned, openings)) places.push({ epoch, next: cursor.next, called, returned })
  }
  for (const other of openings) {
    if (!other.told.present || epochOf(other) >= epochOf(opening) || other.returned >= opening.called) continue
    const next = other.told.cursors.find((cursor) => cursor.log === log)?.next
    places.push({ epoch: epochOf(other), next, called: other.called, returned: other.returned })
  }
  return places
}

/**
 * Whether a later owner may have existed by then. An unacknowledged owner is visible to its successor, unless another one came between
 * them.
 */
function mayBeFenced(history: SessionHistory, epoch: number, atMs: number, openings: readonly AnsweredOpening[]): boolean {
  const next = openings.find((other) => epochOf(other) > epoch)
  if (next === undefined || next.called < atMs) return true
  if (next.told.previous?.epoch === epoch) return false
  return history.unknownOf(next.request.clientId).some(({ called }) => called < atMs)
}

function broken(opening: AnsweredOpening, log: number, what: string): never {
  const { session } = opening.told
  throw new SessionBroken(`epoch ${session.epoch} of ${session.clientId}, uid ${session.uid}, finds the cursor of log ${log} at ${what}`)
}

const logOf = ({ cursor }: { readonly cursor: Cursor }): number => cursor.log
