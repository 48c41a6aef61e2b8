// SPDX-License-Identifier: Apache-2.0
// Indexes the session ledger: opens by client and epoch, and calls by epoch. Unacknowledged opens lie in between, visible only through the
// owner that they recorded.
import { must } from '#base/assert'
import type { Session } from '#contract/record/session'
import { SimFailure } from '../../../world/world.ts'
import { type AnsweredOpening, type Opening, type SessionCall, type SessionLedger, tagOf } from './session-ledger.ts'

export class SessionBroken extends SimFailure {
  readonly checker = 'sessions'
}

export class SessionHistory {
  readonly ledger: SessionLedger
  /** Acknowledged opens, ordered by epoch. */
  readonly told: readonly AnsweredOpening[]
  readonly #byClient = new Map<string, AnsweredOpening[]>()
  readonly #byTag = new Map<number, Opening>()
  readonly #calls = new Map<number, SessionCall[]>()
  /** Maps epochs to opens, and back. */
  readonly #tags = new Map<number, number>()
  readonly #epochs = new Map<number, number[]>()

  /** Throws when an epoch has two owners, or a stale open has taken a session back. */
  constructor(ledger: SessionLedger) {
    this.ledger = ledger
    this.told = ledger.openings.filter(isTold).sort((a, b) => epochOf(a) - epochOf(b))
    for (const opening of ledger.openings) this.#byTag.set(opening.tag, opening)
    for (const opening of this.told) {
      this.#saw(opening.told.session)
      const { clientId } = opening.request
      listOf(this.#byClient, clientId).push(opening)
    }
    for (const call of ledger.calls) listOf(this.#calls, call.epoch).push(call)
    for (const { told } of this.told) if (told.previous !== undefined) this.#saw(told.previous)
    for (const { sessions } of ledger.listings) for (const session of sessions) this.#saw(session)
    for (const [tag, epochs] of this.#epochs) if (epochs.length > 1) this.#checkRepeated(tag, epochs)
  }

  clients(): readonly string[] {
    return [...this.#byClient.keys()]
  }

  /** A client's acknowledged opens, ordered by epoch. */
  answeredOf(clientId: string): readonly AnsweredOpening[] {
    return this.#byClient.get(clientId) ?? []
  }

  /** The calls that may have been applied under an epoch. */
  callsOf(epoch: number): readonly SessionCall[] {
    return (this.#calls.get(epoch) ?? []).filter(({ outcome }) => outcome === 'done' || outcome === 'unknown')
  }

  /** A client's opens with an unknown outcome, which may apply at any later time. */
  unknownOf(clientId: string): readonly Opening[] {
    return this.ledger.openings.filter(({ told, request }) => told === undefined && request.clientId === clientId)
  }

  /** Whether a concurrent or unacknowledged open may have been applied before this one, possibly more than once. */
  mayFollowOther({ tag, request: { clientId }, called, returned }: AnsweredOpening): boolean {
    return this.ledger.openings.some(
      (other) =>
        other.tag !== tag &&
        other.request.clientId === clientId &&
        other.called < returned &&
        (other.returned > called || other.told?.isRecovered === true),
    )
  }

  /** Whether any broker may have ended the session that the client had at `epoch` or later, before `beforeMs`. */
  mayHaveEnded(clientId: string, epoch: number, beforeMs: number): boolean {
    return this.ledger.calls.some(
      (call) =>
        call.clientId === clientId &&
        call.epoch >= epoch &&
        call.called < beforeMs &&
        (call.outcome === 'done' || call.outcome === 'unknown') &&
        (call.action.kind === 'end' || (call.action.kind === 'close' && call.action.expirySeconds === 0)),
    )
  }

  #saw({ owner, epoch, clientId }: Session): void {
    if (owner === undefined) return
    const tag = tagOf(owner)
    const opening = must(this.#byTag.get(tag), 'nobody opens sessions but brokers')
    if (opening.request.clientId !== clientId)
      throw new SessionBroken(`opening ${tag} of ${opening.request.clientId} is the owner of ${clientId}`)
    const other = this.#tags.get(epoch) ?? tag
    if (other !== tag) throw new SessionBroken(`epoch ${epoch} has two owners: openings ${other} and ${tag} of ${clientId}`)
    this.#tags.set(epoch, tag)
    const epochs = listOf(this.#epochs, tag)
    if (!epochs.includes(epoch)) epochs.push(epoch)
  }

  /** An unanswered open is retried, and its first copy may still arrive. That copy must not take the session from a later open. */
  #checkRepeated(tag: number, epochs: readonly number[]): void {
    const [first, last] = [Math.min(...epochs), Math.max(...epochs)]
    for (const [epoch, later] of this.#tags) {
      if (later <= tag || epoch < first || epoch > last) continue
      const { clientId } = must(this.#byTag.get(later), 'only openings have tags').request
      if (clientId !== this.#byTag.get(tag)?.request.clientId || this.mayHaveEnded(clientId, epoch, Number.POSITIVE_INFINITY)) continue
      throw new SessionBroken(`opening ${tag} of ${clientId} was done again, with epochs ${first} and ${last}, after opening ${later}`)
    }
  }
}

export const epochOf = ({ told }: AnsweredOpening): number => told.session.epoch

const isTold = (opening: Opening): opening is AnsweredOpening => opening.told !== undefined

export function listOf<K, V>(lists: Map<K, V[]>, key: K): V[] {
  const known = lists.get(key)
  if (known !== undefined) return known
  const list: V[] = []
  lists.set(key, list)
  return list
}
