// SPDX-License-Identifier: Apache-2.0
// Records the brokers' session calls and responses in call order. An outcome is unknown until the response arrives, because the broker may
// die first.
import type { OpenedSession, OpenSessionRequest } from '#contract/client/meta-client'
import type { BrokerIdentity, Cursor, ExpirySeconds, Session, Will } from '#contract/record/session'

/** A 'refused' call never takes effect. An 'unknown' one may take effect at any time, or never. */
export type CallOutcome = 'done' | 'fenced' | 'refused' | 'unknown'

export type SessionAction =
  /** Subscription identifiers by filter; 0 for an unsubscribe. */
  | { readonly kind: 'subscriptions'; readonly set: ReadonlyMap<string, number> }
  | { readonly kind: 'close'; readonly nowMs: number; readonly expirySeconds: ExpirySeconds; readonly keepWill: boolean }
  | { readonly kind: 'takeWill' }
  /** Takes the will message that a later opening of the session has made pending. */
  | { readonly kind: 'takePendingWill' }
  | { readonly kind: 'end' }

interface Call {
  readonly called: number
  returned: number
}

/** A call made under one epoch of a session. */
export interface SessionCall extends Call {
  readonly clientId: string
  readonly epoch: number
  readonly action: SessionAction
  outcome: CallOutcome
  /** The will that the call took. */
  will: Will | undefined
}

/** `told` is absent when the outcome is unknown: a session may be open although the call was rejected. */
export interface Opening extends Call {
  readonly tag: number
  readonly request: OpenSessionRequest
  told: OpenedSession | undefined
}

export interface AnsweredOpening extends Opening {
  readonly told: OpenedSession
}

export interface CursorSaving extends Call {
  readonly uid: number
  readonly epoch: number
  readonly cursor: Cursor
  outcome: CallOutcome
}

/** The result of one broker's listing of all sessions. */
export interface Listing extends Call {
  readonly sessions: readonly Session[]
}

/** The maximum number of opens in a run. */
const TAGS = 2 ** 20

/** Encodes the open's tag in the session owner, so that an unacknowledged open can be recognized later. */
export const taggedOwner = ({ node, bootEpoch }: BrokerIdentity, tag: number): BrokerIdentity => ({
  node,
  bootEpoch: bootEpoch * TAGS + tag,
})
export const tagOf = ({ bootEpoch }: BrokerIdentity): number => bootEpoch % TAGS
export const bootEpochOf = ({ bootEpoch }: BrokerIdentity): number => Math.floor(bootEpoch / TAGS)

export class SessionLedger {
  readonly openings: Opening[] = []
  readonly calls: SessionCall[] = []
  readonly savings: CursorSaving[] = []
  readonly listings: Listing[] = []
  readonly #told = new Map<string, number>()
  #lastTag = 0
  #lastValue = 0

  nextTag(): number {
    return ++this.#lastTag
  }

  /** Returns a value that is unique within the run. */
  nextValue(): number {
    return ++this.#lastValue
  }

  opening(tag: number, request: OpenSessionRequest, called: number): Opening {
    const opening: Opening = { tag, request, called, returned: Number.POSITIVE_INFINITY, told: undefined }
    this.openings.push(opening)
    return opening
  }

  call(clientId: string, epoch: number, action: SessionAction, called: number): SessionCall {
    const call: SessionCall = {
      clientId,
      epoch,
      action,
      called,
      returned: Number.POSITIVE_INFINITY,
      outcome: 'unknown',
      will: undefined,
    }
    this.calls.push(call)
    return call
  }

  saving(uid: number, epoch: number, cursor: Cursor, called: number): CursorSaving {
    const saving: CursorSaving = { uid, epoch, cursor, called, returned: Number.POSITIVE_INFINITY, outcome: 'unknown' }
    this.savings.push(saving)
    return saving
  }

  /** Records the response to an open. */
  told(opening: Opening, told: OpenedSession, at: number): void {
    opening.told = told
    opening.returned = at
    const { clientId } = opening.request
    this.#told.set(clientId, this.answeredOf(clientId) + 1)
  }

  /** A client's acknowledged opens. */
  answeredOf(clientId: string): number {
    return this.#told.get(clientId) ?? 0
  }
}
