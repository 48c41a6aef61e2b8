// SPDX-License-Identifier: Apache-2.0
// Enforces one tenant's quotas in one process, from its own counts and the last reports of the other processes.

import { ignoreFailure } from '#base/error'
import type { Clock } from '#base/port/clock'
import type { CountKey, LocalKey, QuotaGuard, QuotaKey, RateKey, Reservation } from '#contract/client/quota-guard'
import type { TenantSettings } from '#contract/client/tenant-directory'
import {
  COUNT_KEYS,
  type Figures,
  LOCAL_KEYS,
  QUOTA_KEYS,
  QUOTA_REASONS,
  type QuotaReport,
  RATE_KEYS,
  type StoredBytes,
  sumOf,
} from './quota-keys.ts'
import { RateAccount } from './rate-account.ts'
import { SharedRate } from './shared-rate.ts'
import { StorageBudget } from './storage-budget.ts'

/** What the exchange knows about a tenant. */
export interface ClusterUse {
  readonly settings: TenantSettings
  readonly countsAllBytes: boolean
  /** One for each other process. */
  readonly reports: readonly QuotaReport[]
  /** How many of them are outdated. */
  readonly silentCount: number
  /** When the oldest part of `stored` was obtained. */
  readonly measuredMs: number
  readonly stored: StoredBytes
}

export type RateAccounts = Readonly<Record<Exclude<RateKey, 'connectRate'>, RateAccount>>

/** As many connections may drain as the quota admits, and at least these. */
const DRAINING_MIN = 100
/** Logins come in bursts, and are refused instead of delayed. */
const CONNECT_BURST_SECONDS = 2
/** The part of a quota from which an alarm is raised. */
const ALARM_RATIO = 0.9

interface StoredCount {
  readonly read: () => number
  readonly catchUp: (() => Promise<unknown>) | undefined
}

export class TenantQuota implements QuotaGuard {
  readonly rates: Readonly<Record<RateKey, SharedRate>>
  /** Since the instance started. A pause counts as a refusal. */
  readonly refusals: Partial<Record<QuotaKey, number>> = {}
  messagesOut = 0
  readonly storage: StorageBudget
  readonly #clock: Clock
  /** Asks for an exchange before the next regular one. */
  readonly #hurry: () => void
  readonly #stored = new Map<CountKey, StoredCount>()
  readonly #local = new Map<CountKey, () => number>()
  readonly #reserved = new Map<CountKey, number>()
  readonly #waiters: (() => void)[] = []
  #cluster: ClusterUse
  #limitedKeys: readonly QuotaKey[]
  /** The local figures that the other processes know. */
  #reported: Figures = {}
  /** The cluster-wide counts when a process fell silent; undefined while none is. */
  #usedAtSilence: Figures | undefined
  #connections = 0
  #draining = 0

  constructor(clock: Clock, cluster: ClusterUse, hurry: () => void) {
    this.#clock = clock
    this.#hurry = hurry
    this.#cluster = cluster
    this.#limitedKeys = limitedKeysOf(cluster.settings)
    this.storage = new StorageBudget(clock, hurry)
    this.rates = {
      connectRate: new SharedRate(clock, CONNECT_BURST_SECONDS),
      messageRate: new SharedRate(clock),
      byteRate: new SharedRate(clock),
      deliveryByteRate: new SharedRate(clock),
    }
    this.countLocal('connections', () => this.#connections)
    this.update(cluster)
  }

  // ---- QuotaGuard

  limitOf(key: QuotaKey): number | undefined {
    return this.#cluster.settings[key]
  }

  countStored(key: CountKey, read: () => number, catchUp?: () => Promise<unknown>): void {
    this.#stored.set(key, { read, catchUp })
  }

  countLocal(key: LocalKey, read: () => number): void {
    this.#local.set(key, read)
  }

  admits(key: CountKey): boolean {
    if (this.#free(key) < 1) return false
    this.#announce(key, 1)
    return true
  }

  released(key: LocalKey): void {
    this.#announce(key, 0)
  }

  async reserve(key: CountKey, wanted = 1): Promise<Reservation> {
    if (this.limitOf(key) === undefined || wanted === 0) return { count: wanted, release: () => {} }
    const reserved = (): number => this.#reserved.get(key) ?? 0
    // An object counts twice from its commit until its reservation ends.
    while (reserved() > 0 && this.#free(key) - reserved() < wanted) await new Promise<void>((wake) => this.#waiters.push(wake))
    const count = Math.max(0, Math.min(wanted, this.#free(key) - reserved()))
    this.#reserved.set(key, reserved() + count)
    const end = (): void => {
      this.#reserved.set(key, reserved() - count)
      this.#announce(key, 0)
      for (const wake of this.#waiters.splice(0)) wake()
    }
    const release = async (): Promise<void> => {
      await this.#stored.get(key)?.catchUp?.().catch(ignoreFailure)
      this.#clock.endOfTurn(end)
    }
    return { count, release: () => void (count > 0 && release()) }
  }

  refuse(key: QuotaKey): string {
    this.refusals[key] = (this.refusals[key] ?? 0) + 1
    return QUOTA_REASONS[key]
  }

  // ---- clients

  /** Counts a connection, or returns the quota that refuses it. `isReplacement`: the client's previous connection is about to close. */
  connect(isReplacement: boolean): 'connections' | 'connectRate' | undefined {
    if (!isReplacement && !this.admits('connections')) return 'connections'
    if (!this.rates.connectRate.tryTake()) {
      if (this.rates.connectRate.isStarved) this.#hurry()
      return 'connectRate'
    }
    this.#connections++
    return undefined
  }

  disconnect(): void {
    this.#connections--
    this.released('connections')
  }

  /** Stops counting a connection whose client has left, but whose messages still wait for a rate. False if there are too many. */
  beginDrain(): boolean {
    if (this.#draining >= Math.max(DRAINING_MIN, this.limitOf('connections') ?? Number.POSITIVE_INFINITY)) return false
    this.#draining++
    this.disconnect()
    return true
  }

  endDrain(): void {
    this.#draining--
  }

  /** `count_all_bytes`. */
  get countsAllBytes(): boolean {
    return this.#cluster.countsAllBytes
  }

  openAccounts(owner?: string): RateAccounts {
    const open = (key: RateKey): RateAccount => new RateAccount(this.rates[key], owner)
    return { messageRate: open('messageRate'), byteRate: open('byteRate'), deliveryByteRate: open('deliveryByteRate') }
  }

  /** Accounts for traffic. Returns whether its client must wait. */
  take(accounts: RateAccounts, key: keyof RateAccounts, count: number): boolean {
    const mustWait = accounts[key].take(count)
    if (key === 'byteRate') this.storage.notePublished(count)
    if (this.rates[key].isStarved) this.#hurry()
    if (mustWait) this.refuse(key)
    return mustWait
  }

  // ---- the exchange

  /** Ends the interval over which rates are measured. */
  sample(): void {
    for (const key of RATE_KEYS) this.rates[key].sample()
  }

  /** This process's counts and rates. */
  localUse(): Figures {
    const counts = LOCAL_KEYS.map((key) => [key, this.#local.get(key)?.() ?? 0] as const)
    return withoutZeros([...counts, ...RATE_KEYS.map((key) => [key, this.rates[key].used] as const)])
  }

  /** The counts and bytes that the metadata has for the whole cluster. */
  storedUse(): Figures {
    const counts = COUNT_KEYS.map((key) => [key, this.#stored.get(key)?.read() ?? 0] as const)
    return withoutZeros([...counts, ['storedBytes', this.storage.metadataBytes]])
  }

  report(): Omit<QuotaReport, 'logs'> {
    this.#reported = this.localUse()
    return { used: this.#reported, demand: withoutZeros(RATE_KEYS.map((key) => [key, this.rates[key].demand])) }
  }

  update(cluster: ClusterUse): void {
    const { settings, reports, silentCount, stored } = cluster
    if (settings !== this.#cluster.settings) this.#limitedKeys = limitedKeysOf(settings)
    if (freeArchiveBytes(cluster) <= 0 && freeArchiveBytes(this.#cluster) > 0) this.refuse('archivedBytes')
    this.#cluster = cluster
    if (silentCount === 0) this.#usedAtSilence = undefined
    else this.#usedAtSilence ??= withoutZeros(LOCAL_KEYS.map((key) => [key, this.#used(key)]))
    for (const key of RATE_KEYS) {
      const demands = reports.map(({ demand }) => demand[key] ?? 0)
      this.rates[key].lease(settings[key], demands, silentCount === 0)
    }
    this.storage.update({
      bytesMax: settings.storedBytes ?? Number.POSITIVE_INFINITY,
      dropsOldest: settings.onFull === 'drop-oldest',
      countsAll: cluster.countsAllBytes,
      logBytes: stored.all,
      queueBytes: stored.queues,
      heldBytes: stored.held,
      measuredMs: cluster.measuredMs,
      processCount: reports.length + 1,
    })
  }

  /** The cluster-wide use of each quota that is set, as a fraction of it. */
  ratios(): readonly (readonly [QuotaKey, number])[] {
    return this.#limitedKeys.map((key) => [key, this.#ratioOf(key)] as const)
  }

  /** The quotas that are nearly used up. Storage that drops its oldest messages is meant to be full. */
  nearlyReached(): readonly QuotaKey[] {
    const { settings } = this.#cluster
    const isRotating = settings.onFull === 'drop-oldest' && this.storage.blockingBytes < (settings.storedBytes ?? 0) * ALARM_RATIO
    return this.#limitedKeys.filter((key) => this.#ratioOf(key) >= ALARM_RATIO && !(key === 'storedBytes' && isRotating))
  }

  #ratioOf(key: QuotaKey): number {
    return this.#used(key) / Math.max(1, this.limitOf(key) ?? 0)
  }

  #used(key: QuotaKey): number {
    if (key === 'storedBytes') return this.storage.usedBytes
    if (key === 'archivedBytes') return this.#cluster.stored.archived
    const others = this.#cluster.reports.map(({ used }) => used)
    const own = isRate(key) ? this.rates[key].used : (this.#stored.get(key)?.read() ?? 0) + (this.#local.get(key)?.() ?? 0)
    return own + sumOf(others, key)
  }

  /** A silent process may be using its equal part of what was free at the last report. */
  #free(key: CountKey): number {
    const limit = this.limitOf(key)
    if (limit === undefined) return Number.POSITIVE_INFINITY
    const { reports, silentCount } = this.#cluster
    const free = limit - this.#used(key)
    if (silentCount === 0 || !this.#local.has(key)) return free
    return free - Math.floor((Math.max(0, limit - (this.#usedAtSilence?.[key] ?? 0)) * silentCount) / (reports.length + 1))
  }

  /** Tells the other processes at once when a local count has moved by more than this process's part of what is free (D-2432). */
  #announce(key: CountKey, added: number): void {
    const { length } = this.#cluster.reports
    const read = this.#local.get(key)
    if (length === 0 || read === undefined || this.limitOf(key) === undefined) return
    if (Math.abs(read() + added - (this.#reported[key] ?? 0)) * (length + 1) >= this.#free(key) - added) this.#hurry()
  }
}

export const freeArchiveBytes = ({ settings, stored }: ClusterUse): number =>
  (settings.archivedBytes ?? Number.POSITIVE_INFINITY) - stored.archived

const limitedKeysOf = (settings: TenantSettings): readonly QuotaKey[] => QUOTA_KEYS.filter((key) => settings[key] !== undefined)

const isRate = (key: QuotaKey): key is RateKey => (RATE_KEYS as readonly QuotaKey[]).includes(key)

const withoutZeros = (entries: readonly (readonly [QuotaKey, number])[]): Figures =>
  Object.fromEntries(entries.filter(([, value]) => value > 0))
