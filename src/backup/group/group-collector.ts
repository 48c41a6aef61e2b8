// SPDX-License-Identifier: Apache-2.0
// Collects a copy of every Raft group, each from the local replica if there is one, and otherwise from its leader (D-1050).
//
// Groups commit independently, so each kind is copied after the kinds that refer to it. The logs come last, and therefore extend past
// every cursor, committed offset and retained message. They are those of the copied catalogue, whatever is created meanwhile.
//
// A backup captures the metadata and the logs of transactions and queues as one cut, in the same order, and reads them later (D-1661).
import { sleep } from '#base/async/sleep'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { KvPair } from '#base/port/kv'
import type { Ports } from '#base/port/ports'
import type { Random } from '#base/port/random'
import type { GroupId, NodeId } from '#raft'
import { type BackupRecord, decodePairs } from '../backup-format.ts'
import { type BackupBarrier, type Captured, captureBetweenTransactions } from '../between-transactions.ts'
import { Cut, type Host } from './cut.ts'
import type { GroupContent, GroupExporter, GroupSource } from './group-exporter.ts'
import { decodeGroupEnd, groupEndRecord } from './group-records.ts'

export interface BackupGroups {
  /** The metadata groups by kind, in the order in which they are copied. Rejects without a quorum. */
  meta(): Promise<readonly (readonly GroupId[])[]>
  /** The stored logs that are created with the cluster. */
  readonly stripes: readonly GroupId[]
  /** Undefined unless the pair is the catalogue entry of a stored log. */
  cataloguedBy(pair: KvPair): GroupId | undefined
  /** The stored logs in the current catalogue, and the id of the next log. Rejects without a quorum. */
  catalogue(): Promise<{ readonly groups: readonly GroupId[]; readonly nextId: number }>
  /** The groups that are captured between transactions, by kind and in capture order. */
  captured(): Promise<readonly (readonly GroupId[])[]>
  /** Whether the pair shows that its log has queues, or has had transactions. */
  isTransactional(pair: KvPair): boolean
  /** Describes to an operator those of the groups that are logs. */
  describeLogs(groups: readonly GroupId[]): Promise<ReadonlyMap<GroupId, string>>
  /** The other nodes that can export groups. */
  peers(): ReadonlyMap<NodeId, GroupSource>
}

export interface CollectionPlan {
  /** An estimate. */
  readonly bytes: number
  /** The unavailable logs, with their descriptions. */
  readonly skipped: ReadonlyMap<GroupId, string>
}

type LocalSource = GroupSource & Pick<GroupExporter, 'node' | 'has'>

type CopyGroups = (groups: readonly GroupId[], isMeta: boolean, deletable: ReadonlySet<GroupId>) => AsyncIterable<BackupRecord>
type ReadGroups = (groups: readonly GroupId[]) => AsyncIterable<BackupRecord>

/** The groups of one request share the round trips and synced writes of catching up. */
const GROUPS_PER_REQUEST = 32
/** How long groups may be unavailable, which covers an election. */
const UNAVAILABLE_MS_MAX = 10_000
const RETRY_MS = 250
const GROUPS_NAMED_MAX = 10
const NONE: ReadonlySet<GroupId> = new Set()

export class GroupCollector {
  readonly #clock: Clock
  readonly #random: Random
  readonly #local: LocalSource
  readonly #groups: BackupGroups
  /** May be stale: a former leader either still serves the group or omits it. */
  #leaders: ReadonlyMap<GroupId, Host> = new Map()

  constructor({ clock, random }: Pick<Ports, 'clock' | 'random'>, local: LocalSource, groups: BackupGroups) {
    this.#clock = clock
    this.#random = random
    this.#local = local
    this.#groups = groups
  }

  /** Whether this node has a full replica of every group. */
  async isAllLocal(): Promise<boolean> {
    return (await this.allGroups()).every((group) => this.#local.has(group, 'everything'))
  }

  /** Waits until each group has a leader. Rejects with notReady, unless only logs have none and `skipsUnavailable` is set. */
  async plan(skipsUnavailable: boolean): Promise<CollectionPlan> {
    for (const sinceMs = this.#clock.monotonic(); ; ) {
      const groups = await this.allGroups()
      const bytes = await this.#findLeaders()
      const leaderless = groups.filter((group) => !this.#leaders.has(group))
      if (leaderless.length === 0) return { bytes, skipped: new Map() }
      if (skipsUnavailable && this.#clock.monotonic() - sinceMs >= UNAVAILABLE_MS_MAX) {
        const skipped = await this.#groups.describeLogs(leaderless)
        if (skipped.size === leaderless.length) return { bytes, skipped }
      }
      await this.#pauseOrFail(sinceMs, leaderless)
    }
  }

  /** Throws notReady if a group stays unavailable, or if its host fails after sending a part of it. */
  records(logContent: GroupContent, skipped = NONE): AsyncGenerator<BackupRecord, void> {
    return this.#inOrder(skipped, (groups, isMeta, deletable) => this.#collect(groups, isMeta ? 'everything' : logContent, deletable))
  }

  /** Copies only these groups, in any order. Throws like `records`. A deleted log gets an end without an index. */
  recordsOf(groups: readonly GroupId[], deletable: ReadonlySet<GroupId>): AsyncGenerator<BackupRecord, void> {
    return this.#collect(groups, 'everything', deletable)
  }

  /** Like `records`, with every transaction whole or undecided. Also throws notReady if a part of the cut is lost for good. */
  async *recordsOfCut(barrier: BackupBarrier, skipped = NONE): AsyncGenerator<BackupRecord, void> {
    const captured = await captureBetweenTransactions(
      this.#clock,
      barrier,
      () => this.#takeCut(skipped),
      (cut) => cut.release(),
    )
    try {
      yield* this.#inOrder(skipped, (groups, isMeta, deletable) => this.#collectCut(captured, groups, isMeta, deletable))
    } finally {
      await captured.capture.release()
    }
  }

  async *#inOrder(skipped: ReadonlySet<GroupId>, copy: CopyGroups): AsyncGenerator<BackupRecord, void> {
    const catalogued = new Set<GroupId>()
    for (const groups of await this.#groups.meta())
      for await (const record of copy(groups, true, catalogued)) {
        for (const pair of pairsOf(record)) {
          const group = this.#groups.cataloguedBy(pair)
          if (group !== undefined) catalogued.add(group)
        }
        yield record
      }
    const logs = [...this.#groups.stripes, ...catalogued].filter((group) => !skipped.has(group)).sort((a, b) => a - b)
    yield* copy(logs, false, catalogued)
  }

  /** A log that is created meanwhile may have no leader yet. It is left out, and copied later if the captured catalogue lists it. */
  async #takeCut(skipped: ReadonlySet<GroupId>): Promise<Cut> {
    const meta = await this.#groups.meta()
    const required = new Set([...meta, ...(await this.#groups.captured())].flat())
    const cut = new Cut(this.#clock, this.#random.bytes(8).toString('hex'))
    const hold = async (groups: readonly GroupId[]): Promise<void> => {
      const missing = (): readonly GroupId[] => groups.filter((group) => !cut.has(group))
      await cut.hold(this.#byHost(groups, 'everything', true))
      if (missing().length === 0) return
      await this.#findLeaders()
      await cut.hold(this.#byHost(missing(), 'everything', false))
      const unavailable = missing().filter((group) => required.has(group))
      if (unavailable.length > 0) throw cannotCopy(unavailable)
    }
    try {
      for (const groups of meta) await hold(groups)
      for (const groups of await this.#groups.captured()) await hold(groups.filter((group) => !skipped.has(group)))
      return cut
    } catch (error) {
      await cut.release()
      throw error
    }
  }

  /** Groups that the cut lacks or has lost are copied as they are now, which is valid unless transactions or queues have changed them. */
  async *#collectCut(
    { capture: cut, pause }: Captured<Cut>,
    groups: readonly GroupId[],
    isMeta: boolean,
    deletable: ReadonlySet<GroupId>,
  ): AsyncGenerator<BackupRecord, void> {
    const pending = new Set(groups)
    for (const [{ node, source }, held] of cut.byHost(groups))
      yield* this.#copyFrom(node, (some) => source.heldRecords(cut.id, some), held, pending)
    if (pending.size === 0) return
    // The groups that follow newer metadata must be newer still.
    await cut.release()
    let hasTransactions = isMeta
    for await (const record of this.#collect([...pending], 'everything', deletable)) {
      hasTransactions ||= pairsOf(record).some(this.#groups.isTransactional)
      yield record
      if (record.kind !== 'group' || !hasTransactions) continue
      if (!(await pause.isUnchanged()))
        throw cannotCopy(
          [decodeGroupEnd(record.bytes).group],
          'the replica moved or failed while queues or Kafka transactions went on; try again',
        )
      hasTransactions = isMeta
    }
  }

  async *#collect(groups: readonly GroupId[], content: GroupContent, deletable: ReadonlySet<GroupId>): AsyncGenerator<BackupRecord, void> {
    const pending = new Set(groups)
    let progressMs = this.#clock.monotonic()
    for (let attempt = 0; ; attempt++) {
      const count = pending.size
      let failure: string | undefined
      for (const [{ node, source }, hosted] of this.#byHost(pending, content, attempt === 0))
        failure = (yield* this.#copyFrom(node, (some) => source.records(some, content), hosted, pending)) ?? failure
      yield* this.#skipDeleted(pending, deletable)
      if (pending.size === 0) return
      if (pending.size < count) progressMs = this.#clock.monotonic()
      if (attempt > 0) await this.#pauseOrFail(progressMs, [...pending], failure)
      await this.#findLeaders()
    }
  }

  /** Retries prefer the leader, because the local replica may be far behind. */
  #byHost(groups: Iterable<GroupId>, content: GroupContent, prefersLocal: boolean): ReadonlyMap<Host, readonly GroupId[]> {
    const self = { node: this.#local.node, source: this.#local }
    const byHost = new Map<Host, GroupId[]>()
    for (const group of groups) {
      const host = prefersLocal && this.#local.has(group, content) ? self : (this.#leaders.get(group) ?? self)
      const hosted = byHost.get(host) ?? []
      hosted.push(group)
      byHost.set(host, hosted)
    }
    return byHost
  }

  /** Removes the copied groups from `pending`. Returns the reason if the host fails between two groups, so that another can continue. */
  async *#copyFrom(
    node: NodeId,
    read: ReadGroups,
    groups: readonly GroupId[],
    pending: Set<GroupId>,
  ): AsyncGenerator<BackupRecord, string | undefined> {
    let isInsideGroup = false
    try {
      for (let at = 0; at < groups.length; at += GROUPS_PER_REQUEST)
        for await (const record of read(groups.slice(at, at + GROUPS_PER_REQUEST))) {
          isInsideGroup = record.kind !== 'group'
          if (!isInsideGroup) pending.delete(decodeGroupEnd(record.bytes).group)
          yield record
        }
      return undefined
    } catch (error) {
      if (!isPlatformError(error)) throw error
      if (!isInsideGroup) return `node ${node}: ${error.message}`
      throw new PlatformError(ERROR_CODES.notReady, `node ${node} failed while sending its data: ${error.message}`, { cause: error })
    }
  }

  /** Only the catalogue can tell a deleted log from an unavailable one. */
  async *#skipDeleted(pending: Set<GroupId>, deletable: ReadonlySet<GroupId>): AsyncGenerator<BackupRecord, void> {
    const candidates = [...pending].filter((group) => deletable.has(group))
    if (candidates.length === 0) return
    const current = new Set((await this.#groups.catalogue()).groups)
    for (const group of candidates) {
      if (current.has(group)) continue
      pending.delete(group)
      yield groupEndRecord({ group })
    }
  }

  /** Resolves with the estimated size of the groups that have a leader. */
  async #findLeaders(): Promise<number> {
    const leaders = new Map<GroupId, Host>()
    const peers = this.#groups.peers()
    let total = 0
    const ask = async (host: Host): Promise<void> => {
      try {
        const { groups, bytes } = await host.source.ledGroups()
        for (const group of groups) leaders.set(group, host)
        total += bytes
      } catch (error) {
        if (!isPlatformError(error)) throw error
      }
    }
    await Promise.all([[this.#local.node, this.#local] as const, ...peers].map(([node, source]) => ask({ node, source })))
    this.#leaders = leaders
    return total
  }

  async allGroups(): Promise<readonly GroupId[]> {
    return [...(await this.#groups.meta()).flat(), ...this.#groups.stripes, ...(await this.#groups.catalogue()).groups]
  }

  async #pauseOrFail(sinceMs: number, groups: readonly GroupId[], reason?: string): Promise<void> {
    if (this.#clock.monotonic() - sinceMs < UNAVAILABLE_MS_MAX) return await sleep(this.#clock, RETRY_MS)
    throw cannotCopy(groups, reason)
  }
}

const pairsOf = ({ kind, bytes }: BackupRecord): readonly KvPair[] => (kind === 'pairs' ? decodePairs(bytes) : [])

function cannotCopy(groups: readonly GroupId[], reason = 'no leader with a quorum is reachable'): PlatformError {
  const more = groups.length > GROUPS_NAMED_MAX ? ` and ${groups.length - GROUPS_NAMED_MAX} more` : ''
  return new PlatformError(
    ERROR_CODES.notReady,
    `cannot copy raft groups ${groups.slice(0, GROUPS_NAMED_MAX).join(', ')}${more}: ${reason}`,
  )
}
