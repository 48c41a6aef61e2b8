// SPDX-License-Identifier: Apache-2.0
// A slot: the transactional ids with the same hash, which one node coordinates under one claim (D-1215).
//
//   claim := 'kafka/transaction-claim/' slot
//   state := 'kafka/transaction/' length u16 | slot | transactional id           slot: in decimal digits
//
// As in a group, changes apply to memory at once, and nothing may act on them before `saved`. A failed write unloads the slot (D-841).

import type { WriteGate } from '#base/async/write-gate'
import { crc32c } from '#base/binary/crc32c'
import { isPlatformError, type PlatformError } from '#base/error'
import { type Claim, releaseClaim } from '../group/store/claim-store.ts'
import type { Change, ClaimedKeys } from '../group/store/claimed-keys.ts'
import type { KeySpace } from '../group/store/group-keys.ts'
import { decodeState, encodeState } from './state-codec.ts'
import { isOpen, isPrepared, type TransactionState } from './transaction-state.ts'

export const SLOT_COUNT = 32
export const SLOT_KEYS: KeySpace = { claims: 'kafka/transaction-claim/', states: 'kafka/transaction/' }

export const slotOfId = (transactionalId: string): number => crc32c(Buffer.from(transactionalId)) % SLOT_COUNT
/** Producer ids are chosen so that a log or a group can find the coordinator without the transactional id. */
export const slotOfProducer = (producer: number): number => producer % SLOT_COUNT

export class Slot {
  readonly #claim: Claim
  readonly #keys: ClaimedKeys
  readonly #gate: WriteGate
  readonly #firstProducer: number
  readonly #failed: (error: PlatformError) => void
  readonly #states = new Map<string, TransactionState>()
  readonly #open = new Map<string, TransactionState>()
  readonly #changed = new Set<string>()
  /** The latest write, in flight or queued. */
  #saved = Promise.resolve(true)
  #isSaveQueued = false
  #updatedAtMs = 0

  /** Producer ids below `firstProducer` were issued before a restore. Their logs may be ahead of their states, which are dropped. */
  constructor(claim: Claim, gate: WriteGate, firstProducer: number, failed: (error: PlatformError) => void) {
    this.#claim = claim
    this.#keys = claim.inShard
    this.#gate = gate
    this.#firstProducer = firstProducer
    this.#failed = failed
  }

  get claimRevision(): number {
    return this.#claim.inRoot.revision
  }

  /** By transactional id. */
  get states(): ReadonlyMap<string, TransactionState> {
    return this.#states
  }

  /** The states with an ongoing or prepared transaction. */
  get open(): ReadonlyMap<string, TransactionState> {
    return this.#open
  }

  /** Wall-clock time of the latest transition. */
  get updatedAtMs(): number {
    return this.#updatedAtMs
  }

  async load(): Promise<void> {
    for (const [name, value] of await this.#keys.read()) {
      const id = Buffer.from(name, 'hex').toString()
      this.set(id, decodeState(value))
      if (this.#states.has(id)) this.#changed.delete(id)
    }
    await this.#claim.inRoot.confirm()
  }

  set(id: string, state: TransactionState): void {
    if (state.current.producer < this.#firstProducer && !isPrepared(state)) {
      this.delete(id)
      return
    }
    this.#states.set(id, state)
    if (isOpen(state)) this.#open.set(id, state)
    else this.#open.delete(id)
    this.#changed.add(id)
    this.#updatedAtMs = Math.max(this.#updatedAtMs, state.updatedAtMs)
  }

  delete(id: string): void {
    this.#states.delete(id)
    this.#open.delete(id)
    this.#changed.add(id)
  }

  /** Writes all changes so far. Resolves with false if a write has failed. */
  saved(): Promise<boolean> {
    if (this.#changed.size > 0 && !this.#isSaveQueued) {
      this.#isSaveQueued = true
      this.#saved = this.#saved.then((isSaved) => isSaved && this.#attempt(this.#gate.pass(() => this.#save())))
    }
    return this.#saved
  }

  /** Like `saved`, but also verifies the claim, which makes preceding reads linearizable. */
  async confirmed(): Promise<boolean> {
    return (await this.saved()) && (await this.#attempt(this.#claim.inRoot.confirm()))
  }

  async release(): Promise<void> {
    if (await this.saved()) await this.#attempt(releaseClaim(this.#claim))
  }

  #save(): Promise<void> {
    const changes = [...this.#changed].map((id): Change => {
      const state = this.#states.get(id)
      return [Buffer.from(id).toString('hex'), state && encodeState(state)]
    })
    this.#changed.clear()
    this.#isSaveQueued = false
    return this.#keys.write(changes)
  }

  async #attempt(call: Promise<void>): Promise<boolean> {
    try {
      await call
      return true
    } catch (error) {
      if (!isPlatformError(error)) throw error
      this.#failed(error)
      return false
    }
  }
}
