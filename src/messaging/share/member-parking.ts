// SPDX-License-Identifier: Apache-2.0
// Evicts idle offline members of shared subscriptions from memory (D-1024). The meta service first marks such a member as parked, so
// that no later owner loads it. Its groups then know only how many members are stored, and follow that count while they depend on it.
import { must } from '#base/assert'
import { slicesOf } from '#base/collection/slices'
import { ignoreFailure } from '#base/error'
import type { Clock, Timer } from '#base/port/clock'
import type { DutyClient } from '#contract/client/duty-client'
import type { MetaClient } from '#contract/client/meta-client'
import { TENANT } from '#contract/record/session'
import type { ShareGroup } from './share-group.ts'

export type ParkingMeta = Pick<MetaClient, 'parkSharedMember' | 'sharedMemberCounts'> & {
  readonly duties: Pick<DutyClient, 'versionOf'>
}

/** An offline session and the groups it belongs to or holds records of. */
export interface OfflineSession {
  readonly clientId: string
  readonly groups: ReadonlySet<ShareGroup>
}

interface ParkingEvents {
  /** The session was removed from its groups' memory. */
  evicted(uid: number): void
  /** The group has no stored members any more. */
  emptied(group: ShareGroup): void
}

interface Candidate extends OfflineSession {
  readonly uid: number
  readonly dueMs: number
}

interface Tracking {
  /** The version of the stored members before they were last counted. */
  countedAt?: string
}

/** Parking costs two commits, which a client that reconnects promptly should not cause. */
export const PARK_AFTER_MS = 10_000
const INTERVAL_MS = 2_000
const REQUESTS_MAX = 256

export class MemberParking {
  readonly #meta: ParkingMeta
  readonly #clock: Clock
  readonly #events: ParkingEvents
  /** By session uid, in the order of their due times. */
  readonly #candidates = new Map<number, Candidate>()
  /** The groups that may have members only on disk. Each eviction replaces the value, which invalidates counts that are being read. */
  readonly #tracked = new Map<ShareGroup, Tracking>()
  #timer: Timer | undefined
  #isStopped = false

  constructor(meta: ParkingMeta, clock: Clock, events: ParkingEvents) {
    this.#meta = meta
    this.#clock = clock
    this.#events = events
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
    this.#candidates.clear()
    this.#tracked.clear()
  }

  /** Parks the session after a delay, unless `cancel` is called first. */
  schedule(uid: number, { clientId, groups }: OfflineSession): void {
    this.cancel(uid)
    this.#candidates.set(uid, { uid, clientId, groups, dueMs: this.#clock.monotonic() + PARK_AFTER_MS })
    this.#runLater()
  }

  cancel(uid: number): void {
    this.#candidates.delete(uid)
  }

  /** Assumes that a member on disk needs the group's backlog, until `recount` shows otherwise. */
  track(group: ShareGroup): void {
    if (group.isClosed) return
    group.storedMembers = { total: group.storedMembers?.total ?? 1, acknowledging: 1 }
    this.#tracked.set(group, {})
    this.#runLater()
  }

  untrack(group: ShareGroup): void {
    group.storedMembers = undefined
    this.#tracked.delete(group)
  }

  /** Updates the stored member counts of the tracked ones among `groups`. */
  async recount(groups: readonly ShareGroup[]): Promise<void> {
    const version = this.#meta.duties.versionOf('sharedMembers')
    const tracked = groups.flatMap((group) => {
      const tracking = this.#tracked.get(group)
      return tracking === undefined ? [] : { group, tracking }
    })
    for (const slice of slicesOf(tracked, REQUESTS_MAX)) {
      const counts = await this.#meta.sharedMemberCounts(slice.map(({ group }) => group.shared.name))
      for (const [at, { group, tracking }] of slice.entries()) {
        if (this.#tracked.get(group) !== tracking) continue
        tracking.countedAt = version
        group.storedMembers = must(counts[at], 'every name has counts')
        if (group.storedMembers.total > 0) continue
        this.untrack(group)
        this.#events.emptied(group)
      }
    }
  }

  #runLater(): void {
    if (!this.#isStopped) this.#timer ??= this.#clock.after(INTERVAL_MS, () => void this.#run())
  }

  async #run(): Promise<void> {
    for (const slice of slicesOf(this.#due(this.#clock.monotonic()), REQUESTS_MAX))
      await Promise.all(slice.map((candidate) => this.#park(candidate)))
    const version = this.#meta.duties.versionOf('sharedMembers')
    const outdated = [...this.#tracked].filter(([group, { countedAt }]) => countedAt !== version && group.dependsOnStoredMembers)
    await this.recount(outdated.map(([group]) => group)).catch(ignoreFailure)
    this.#timer = undefined
    if (this.#candidates.size + this.#tracked.size > 0) this.#runLater()
  }

  *#due(nowMs: number): Generator<Candidate> {
    for (const candidate of this.#candidates.values()) {
      if (candidate.dueMs > nowMs) return
      yield candidate
    }
  }

  async #park(candidate: Candidate): Promise<void> {
    const { uid, clientId } = candidate
    const groups = [...candidate.groups].filter(({ isClosed }) => !isClosed)
    const names = groups.map(({ shared }) => shared.name)
    const isIdle = (): boolean => groups.every((group) => group.canEvict(uid))
    const outcome = isIdle() ? await this.#meta.parkSharedMember({ tenant: TENANT, clientId }, uid, names).catch(ignoreFailure) : 'retry'
    if (this.#candidates.get(uid) !== candidate) return
    if (outcome === 'refused') this.cancel(uid)
    else if (outcome !== 'parked' || !isIdle()) this.schedule(uid, candidate)
    else {
      this.#events.evicted(uid)
      for (const group of groups) {
        this.track(group)
        group.evict(uid)
      }
    }
  }
}
