// SPDX-License-Identifier: Apache-2.0
// Exchanges the tenants' use of their quotas between processes once a second, in one request and response per pair of nodes, and tells
// the engine how much each tenant stores. There is no coordinator: every process derives its own share from the same reports (D-2430).
import { PeriodicTask } from '#base/async/periodic-task'
import type { Component } from '#base/component'
import { ignoreFailure } from '#base/error'
import type { Timer } from '#base/port/clock'
import type { Ports } from '#base/port/ports'
import type { ClusterQueries, ClusterQueryClient } from '#contract/client/cluster/cluster-queries'
import type { ArchiveAllowance, TenantDirectory, TenantSettings } from '#contract/client/tenant-directory'
import type { TenantId } from '#contract/record/tenant'
import { EMPTY_REPORT, EXCHANGED_KEYS, type LogSize, type QuotaReport, storedBytesOf } from './quota-keys.ts'
import { type ClusterUse, freeArchiveBytes, TenantQuota } from './tenant-quota.ts'

const ROUND_MS = 1_000
/** The least time between two early exchanges. */
const HURRY_MS = 100
/** A process whose last report is older counts as silent. */
const SILENT_MS = 2_500

export interface StorageUse {
  readonly bytesMax: number | undefined
  readonly dropsOldest: boolean
  readonly hasExactSizes: boolean
  readonly usedBytes: number
}

export interface ExchangeDeps {
  readonly tenants: TenantDirectory
  readonly nodes: ClusterQueries
  /** The other processes that run tenants and are not fenced. */
  readonly peers: () => readonly number[]
  /** This node's full replicas. */
  readonly logSizes: () => ReadonlyMap<TenantId, readonly LogSize[]>
  readonly setStorage: (use: ReadonlyMap<TenantId, StorageUse>) => void
  readonly setArchiveAllowance: (tenant: TenantId, allowance: ArchiveAllowance) => void
}

interface Message {
  readonly node: number
  readonly reports: readonly (readonly [TenantId, QuotaReport])[]
  /** Set in an early exchange, which says nothing about the other tenants. */
  readonly only?: readonly TenantId[]
}

type Queries = { readonly exchange: (message: Message) => Promise<Message> }

interface Peer {
  readonly reports: Map<TenantId, QuotaReport & { readonly receivedMs: number }>
  heardMs: number
}

export class QuotaExchange implements Component {
  readonly name = 'quota exchange'
  readonly #ports: Pick<Ports, 'clock' | 'crash'>
  readonly #deps: ExchangeDeps
  readonly #query: ClusterQueryClient<Queries>
  readonly #rounds: PeriodicTask
  readonly #quotas = new Map<TenantId, TenantQuota>()
  /** When each instance started or its settings changed. Until then, the other processes had no reason to report on it. */
  readonly #sinceMs = new Map<TenantId, number>()
  readonly #peers = new Map<number, Peer>()
  readonly #hurried = new Set<TenantId>()
  #logs: ReadonlyMap<TenantId, readonly LogSize[]> = new Map()
  #measuredMs = Number.NEGATIVE_INFINITY
  #hurryTimer: Timer | undefined
  #hurriedMs = Number.NEGATIVE_INFINITY
  #isRunning = false

  constructor(ports: Pick<Ports, 'clock' | 'crash'>, deps: ExchangeDeps) {
    this.#ports = ports
    this.#deps = deps
    this.#rounds = new PeriodicTask(ports.clock, ROUND_MS, async () => this.#round())
    this.#query = deps.nodes.share<Queries>('tenantQuotas', { exchange: async (message) => this.#answer(message) })
    deps.tenants.watch((id) => this.#changed(id))
  }

  /** The quotas of the tenants that run in this process. */
  get quotas(): ReadonlyMap<TenantId, TenantQuota> {
    return this.#quotas
  }

  /** This node's replicas, as of the last exchange. */
  get logs(): ReadonlyMap<TenantId, readonly LogSize[]> {
    return this.#logs
  }

  async start(): Promise<void> {
    this.#isRunning = true
    if (this.#deps.tenants.size > 0) this.#rounds.start()
  }

  async stop(): Promise<void> {
    this.#isRunning = false
    this.#rounds.stop()
    this.#hurryTimer?.cancel()
  }

  /** For an instance that starts. The caller calls `close` when it has stopped. */
  open(id: TenantId): TenantQuota {
    this.#follow()
    this.#sinceMs.set(id, this.#ports.clock.monotonic())
    this.#measure([id])
    const use = this.#useOf(id)
    const quota = new TenantQuota(this.#ports.clock, use, () => this.#hurry(id))
    this.#quotas.set(id, quota)
    this.#allowArchives(id, use)
    if (this.#isExchanged(id)) this.#hurry(id)
    return quota
  }

  close(id: TenantId): void {
    this.#quotas.delete(id)
    this.#sinceMs.delete(id)
  }

  #changed(id: TenantId): void {
    if (this.#isRunning && !this.#rounds.isRunning) this.#rounds.start()
    if (!this.#quotas.has(id)) return
    this.#sinceMs.set(id, this.#ports.clock.monotonic())
    this.#update([id])
    if (this.#isExchanged(id)) this.#hurry(id)
  }

  #round(): void {
    this.#follow()
    this.#measureAll()
    for (const quota of this.#quotas.values()) quota.sample()
    const { self } = this.#deps.nodes
    const higher = [...this.#peers.keys()].filter((node) => node > self)
    this.#send(higher, undefined)
    const storage = new Map<TenantId, StorageUse>()
    for (const id of this.#inUse()) storage.set(id, this.#storageOf(id, this.#apply(id)))
    if (storage.size > 0) this.#deps.setStorage(storage)
  }

  /** With "drop-oldest", the logs get what the metadata leaves of the quota. */
  #storageOf(id: TenantId, { settings, reports, stored }: ClusterUse): StorageUse {
    const { storedBytes, onFull, exactMaxBytes: hasExactSizes = true } = settings
    const metadataBytes = this.#quotas.get(id)?.storage.metadataBytes ?? 0
    if (onFull !== 'drop-oldest') return { bytesMax: storedBytes, dropsOldest: false, hasExactSizes, usedBytes: stored.all + metadataBytes }
    const bytesMax = storedBytes && Math.max(0, storedBytes - metadataBytes)
    return { bytesMax, dropsOldest: true, hasExactSizes, usedBytes: keptBytesOf(this.#logs.get(id) ?? [], reports) }
  }

  #hurry(id: TenantId): void {
    this.#hurried.add(id)
    if (!this.#isRunning || this.#hurryTimer !== undefined) return
    const { clock } = this.#ports
    this.#hurryTimer = clock.after(Math.max(0, this.#hurriedMs + HURRY_MS - clock.monotonic()), () => {
      this.#hurriedMs = clock.monotonic()
      const ids = [...this.#hurried]
      this.#hurried.clear()
      this.#hurryTimer = undefined
      this.#measure(ids)
      for (const id of ids) this.#quotas.get(id)?.sample()
      this.#send([...this.#peers.keys()], ids)
      this.#update(ids)
    })
  }

  #send(nodes: readonly number[], only: readonly TenantId[] | undefined): void {
    if (nodes.length === 0) return
    const message = this.#message(only)
    if (message.reports.length === 0) return
    for (const node of nodes)
      this.#query
        .at(node, 'exchange', [message], SILENT_MS)
        .then((answer) => answer && this.#receive(answer), ignoreFailure)
        .catch(this.#ports.crash)
  }

  #answer(message: Message): Message {
    this.#measure(message.reports.map(([id]) => id))
    const answer = this.#message(message.only)
    this.#receive(message)
    return answer
  }

  #message(only: readonly TenantId[] | undefined): Message {
    const reports = (only ?? this.#inUse()).filter((id) => this.#isExchanged(id)).map((id) => [id, this.#reportOf(id)] as const)
    return { node: this.#deps.nodes.self, reports, ...(only && { only }) }
  }

  #receive({ node, reports, only }: Message): void {
    const peer = this.#peers.get(node)
    if (peer === undefined) return
    peer.heardMs = this.#ports.clock.monotonic()
    if (only === undefined) peer.reports.clear()
    for (const id of only ?? []) peer.reports.delete(id)
    for (const [id, report] of reports) peer.reports.set(id, { ...report, receivedMs: peer.heardMs })
    this.#update(only ?? reports.map(([id]) => id))
  }

  #update(ids: readonly TenantId[]): void {
    for (const id of ids) if (this.#quotas.has(id)) this.#apply(id)
  }

  #apply(id: TenantId): ClusterUse {
    const use = this.#useOf(id)
    this.#quotas.get(id)?.update(use)
    this.#allowArchives(id, use)
    return use
  }

  #allowArchives(id: TenantId, use: ClusterUse): void {
    this.#deps.setArchiveAllowance(id, { archives: use.settings.archives ?? [], freeBytes: freeArchiveBytes(use) })
  }

  #isMeasured(id: TenantId): boolean {
    const { storedBytes, archivedBytes } = this.#settingsOf(id)
    return storedBytes !== undefined || archivedBytes !== undefined
  }

  #measure(ids: readonly TenantId[]): void {
    if (ids.some((id) => this.#isMeasured(id))) this.#measureAll()
  }

  #measureAll(): void {
    this.#logs = this.#deps.logSizes()
    this.#measuredMs = this.#ports.clock.monotonic()
  }

  /** A fenced process has lost its clients, so its share is free. One that is cut off does not learn of fencing, and keeps all. */
  #follow(): void {
    const peers = new Set(this.#deps.peers())
    for (const node of this.#peers.keys()) if (!peers.has(node)) this.#peers.delete(node)
    for (const node of peers) if (!this.#peers.has(node)) this.#peers.set(node, { reports: new Map(), heardMs: Number.NEGATIVE_INFINITY })
  }

  /** Includes suspended tenants, whose data still takes disk space. */
  #inUse(): readonly TenantId[] {
    return [...new Set([...this.#quotas.keys(), ...this.#logs.keys()])].filter((id) => this.#deps.tenants.numbered(id) !== undefined)
  }

  #settingsOf(id: TenantId): TenantSettings {
    return this.#deps.tenants.numbered(id)?.settings ?? {}
  }

  #isExchanged(id: TenantId): boolean {
    const settings = this.#settingsOf(id)
    return EXCHANGED_KEYS.some((key) => settings[key] !== undefined)
  }

  #reportOf(id: TenantId): QuotaReport {
    const logs = this.#isMeasured(id) ? (this.#logs.get(id) ?? []) : []
    return { ...EMPTY_REPORT, ...this.#quotas.get(id)?.report(), logs }
  }

  #useOf(id: TenantId): ClusterUse {
    const peers = [...this.#peers.values()]
    const reports = peers.map((peer) => peer.reports.get(id) ?? EMPTY_REPORT)
    const oldestMs = this.#ports.clock.monotonic() - SILENT_MS
    const silentCount = peers.filter(({ heardMs }) => Math.max(heardMs, this.#sinceMs.get(id) ?? heardMs) < oldestMs).length
    const settings = this.#settingsOf(id)
    return {
      settings,
      countsAllBytes: settings.countAllBytes ?? true,
      reports,
      silentCount,
      measuredMs: Math.max(oldestMs, Math.min(this.#measuredMs, ...peers.flatMap((peer) => peer.reports.get(id)?.receivedMs ?? []))),
      stored: storedBytesOf([...reports, { logs: this.#logs.get(id) ?? [] }]),
    }
  }
}

/** Counts each log by this node's replica, or else by its smallest: a node that was down still has what the others have dropped. */
function keptBytesOf(own: readonly LogSize[], reports: readonly QuotaReport[]): number {
  const sizes = new Map<number, number>()
  for (const { logs } of reports) for (const [log, bytes] of logs) sizes.set(log, Math.min(bytes, sizes.get(log) ?? bytes))
  for (const [log, bytes] of own) sizes.set(log, bytes)
  return [...sizes.values()].reduce((sum, bytes) => sum + bytes, 0)
}
