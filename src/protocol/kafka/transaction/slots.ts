// SPDX-License-Identifier: Apache-2.0
// The slots that this node coordinates: claims them on demand or when their coordinator has failed, and releases idle ones.

import { WriteGate } from '#base/async/write-gate'
import { ignoreFailure, isPlatformError, messageOf, type PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Brokers } from '../cluster/brokers.ts'
import type { CoordinatorContext } from '../group/coordinator.ts'
import { ClaimStore, type Consistency, coordinatorOf, type StoredClaim } from '../group/store/claim-store.ts'
import type { ProducerIds } from '../produce/producer-ids.ts'
import { SLOT_KEYS, Slot } from './slot.ts'

/** Idle time after which a slot returns to its preferred coordinator. */
const RELEASED_AFTER_MS = 60_000

export class Slots {
  readonly gate: WriteGate
  readonly #context: CoordinatorContext
  readonly #brokers: Brokers
  readonly #producerIds: ProducerIds
  readonly #store: ClaimStore
  readonly #loaded = new Map<number, Slot>()
  /** In-flight loads and releases. Requests for these slots wait. */
  readonly #busy = new Map<number, Promise<void>>()
  /** Logged once, and retried only on a client's request. */
  readonly #unreadable = new Set<number>()
  #isClosed = false

  constructor(context: CoordinatorContext, brokers: Brokers, producerIds: ProducerIds) {
    this.gate = new WriteGate(context.ports, 'transactions')
    this.#context = context
    this.#brokers = brokers
    this.#producerIds = producerIds
    this.#store = new ClaimStore(context.ports.clock, context.kv, context.kvShards, brokers.self, SLOT_KEYS)
  }

  /** A node that is cut off from the metadata coordinates nothing. */
  get isAvailable(): boolean {
    return !this.#isClosed && this.#context.liveness?.hasMetadata !== false
  }

  get mayExist(): boolean {
    return this.#loaded.size > 0 || this.#store.mayHaveClaims
  }

  get loaded(): readonly Slot[] {
    return this.isAvailable ? [...this.#loaded.values()] : []
  }

  count(of: 'states' | 'open'): number {
    return this.loaded.reduce((sum, slot) => sum + slot[of].size, 0)
  }

  /** The slot's coordinator. May be briefly stale. */
  async nodeOf(index: number): Promise<number> {
    const claim = this.#brokers.live.length > 1 ? await this.#store.claimOf(String(index), 'stale').catch(ignoreFailure) : undefined
    return coordinatorOf(this.#brokers, String(index), claim)
  }

  /** Loads the slot if needed. Undefined if this node is not its coordinator. */
  async get(index: number): Promise<Slot | undefined> {
    if (!this.isAvailable) return undefined
    if (!this.#loaded.has(index)) await (this.#busy.get(index) ?? this.#markBusy(index, this.#load(index)))
    return this.#loaded.get(index)
  }

  /** Loads the stored slots that belong to this node, and unloads those that another has claimed. False when some may be missing. */
  async loadAll(consistency: Consistency): Promise<boolean> {
    const claims = this.isAvailable ? await this.#store.claims(consistency).catch(ignoreFailure) : undefined
    if (claims === undefined) return false
    for (const [index, slot] of this.#loaded)
      if ((claims.get(String(index))?.revision ?? 0) > slot.claimRevision) this.#loaded.delete(index)
    const own = [...claims.keys()]
      .map(Number)
      .filter((index) => !this.#unreadable.has(index) && this.#isOwn(index, claims.get(String(index))))
    return !(await Promise.all(own.map((index) => this.get(index)))).includes(undefined)
  }

  releaseIdle(): void {
    const beforeMs = this.#context.ports.clock.realtime() - RELEASED_AFTER_MS
    for (const [index, slot] of this.#loaded) {
      if (slot.open.size > 0 || slot.updatedAtMs > beforeMs || this.#brokers.pick(String(index)) === this.#brokers.self) continue
      this.#loaded.delete(index)
      void this.#markBusy(index, slot.release())
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true
    this.gate.resumeAll()
    await Promise.all(this.#busy.values())
    await this.#store.idle()
  }

  #isOwn(index: number, claim: StoredClaim | undefined): boolean {
    return this.isAvailable && coordinatorOf(this.#brokers, String(index), claim) === this.#brokers.self
  }

  #markBusy(index: number, work: Promise<void>): Promise<void> {
    const busy = work.finally(() => this.#busy.delete(index))
    this.#busy.set(index, busy)
    return busy
  }

  async #load(index: number): Promise<void> {
    try {
      const former = await this.#store.claimOf(String(index), 'linearizable')
      if (!this.#isOwn(index, former)) return
      const [claim, firstProducer] = await Promise.all([this.#store.acquire(String(index), former), this.#producerIds.firstSinceRestore()])
      const slot: Slot = new Slot(claim, this.gate, firstProducer, (error) => this.#unload(index, slot, error))
      await slot.load()
      this.#loaded.set(index, slot)
    } catch (error) {
      if (!isPlatformError(error)) throw error
      if ((error.code !== ERROR_CODES.dataVersion && error.code !== ERROR_CODES.dataDamaged) || this.#unreadable.has(index)) return
      this.#unreadable.add(index)
      this.#context.ports.logger.log('error', 'stored transactions cannot be read', { slot: index, error: messageOf(error) })
    }
  }

  #unload(index: number, slot: Slot, error: PlatformError): void {
    if (this.#loaded.get(index) !== slot) return
    this.#loaded.delete(index)
    const level = error.code === ERROR_CODES.fenced ? 'debug' : 'warn'
    this.#context.ports.logger.log(level, 'transactions were unloaded and will be reloaded', { slot: index, error: messageOf(error) })
  }
}
