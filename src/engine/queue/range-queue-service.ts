// SPDX-License-Identifier: Apache-2.0
// The client of range queues. A process may touch thousands of partitions, so it keeps a session with a log only while it uses the log.
import type { Compatibility } from '#base/compatibility/compatibility'
import { errorOf, ignoreFailure } from '#base/error'
import type { Timer } from '#base/port/clock'
import { RateLimitedLog } from '#base/rate-limited-log'
import type { LogId, Position } from '#contract/client/engine-client'
import type {
  LeasedRange,
  LeasePolicy,
  Pull,
  Range,
  RangeProgress,
  RangeQueueClient,
  RangeQueueId,
  RangeSettlement,
  RangeState,
  Receipt,
  SettleOutcome,
} from '#contract/client/range-queue-client'
import type { QueueTable } from '../log/state/queue-table.ts'
import { DeclinedRanges } from './client/declined-ranges.ts'
import { LogSession, type SessionDeps, type SessionHost, timeoutLog } from './client/log-session.ts'
import type { Operation } from './protocol.ts'

/** Longer than a call waits for a leader. */
const IDLE_MS = 30_000
const DECLINED = 'a member of a share group or RocketMQ group may not read some dead letters; they wait for a member that may'
const DECLINED_LOG_MS = 60_000

export interface RangeServiceDeps extends SessionHost {
  readonly compatibility: Pick<Compatibility, 'allows'>
  logsOf(filter: string): readonly LogId[]
  progress(log: LogId, name: string): Promise<RangeProgress | undefined>
  stateOf(log: LogId, name: string, position: Position): Promise<RangeState | undefined>
}

interface UsedLog {
  readonly session: LogSession
  /** The queues with an unanswered watch, by `watchKeyOf`. */
  readonly drained: Set<string>
  /** By queue name. */
  readonly watchers: Map<string, Set<() => void>>
  /** By `readerKeyOf`. */
  readonly declined: Map<string, DeclinedRanges>
  /** Monotonic. Covers the leases, which would end with the session. */
  usedUntilMs: number
}

/** Includes the parts of the policy on which readiness depends. */
const watchKeyOf = (name: string, { unsettledMax, isReadCommitted }: LeasePolicy): string => `${unsettledMax} ${isReadCommitted} ${name}`

const readerKeyOf = (name: string, reader: string | undefined): string => JSON.stringify([name, reader])

function declinedIn({ declined }: UsedLog, name: string, reader: string | undefined): DeclinedRanges | undefined {
  const ranges = declined.size === 0 ? undefined : declined.get(readerKeyOf(name, reader))
  return ranges?.isExpired === false ? ranges : undefined
}

function wakeAll({ watchers }: UsedLog, name: string): void {
  for (const wake of watchers.get(name) ?? []) wake()
}

const settleIn = async ({ session }: UsedLog, operation: Operation): Promise<SettleOutcome> =>
  (await session.call<0 | 'notLeased' | 'deleted'>(operation)) || 'done'

export class RangeQueueService implements RangeQueueClient {
  readonly #deps: RangeServiceDeps & SessionDeps
  readonly #logs = new Map<LogId, UsedLog>()
  readonly #declinedLog: RateLimitedLog
  #sweep: Timer | undefined
  #isStopped = false

  constructor(deps: RangeServiceDeps) {
    this.#deps = { ...deps, timeouts: timeoutLog(deps.ports) }
    this.#declinedLog = new RateLimitedLog(deps.ports, 'warn', DECLINED, DECLINED_LOG_MS)
  }

  stop(): void {
    this.#isStopped = true
    this.#sweep?.cancel()
    for (const { session } of this.#logs.values()) session.stop()
  }

  logsOf(filter: string): readonly LogId[] {
    return this.#deps.logsOf(filter)
  }

  async create({ log, name }: RangeQueueId, options: Parameters<RangeQueueClient['create']>[1]): ReturnType<RangeQueueClient['create']> {
    return (await this.#use(log).session.call<0 | 'full' | 'deleted'>({ kind: 'rangeCreate', name, ...options })) || 'done'
  }

  async delete({ log, name }: RangeQueueId): Promise<void> {
    await this.#use(log).session.call({ kind: 'rangeDelete', name })
  }

  async acquire({ log, name }: RangeQueueId, policy: LeasePolicy, pull: Pull): ReturnType<RangeQueueClient['acquire']> {
    const used = this.#use(log, pull.isDetached ? 0 : policy.leaseMs)
    const declined = declinedIn(used, name, pull.reader)
    const request = { name, query: used.session.nextId(), policy, pull }
    const answer = await (declined !== undefined && this.#deps.compatibility.allows('pullExceptions')
      ? used.session.query({ kind: 'rangeAcquireExcept', ...request, except: [...declined.starts] })
      : used.session.query({ kind: 'rangeAcquire', ...request }))
    if (answer === 'deleted') return answer
    declined?.onPulled(answer.ranges)
    if (!answer.hasMore) this.#awaitReady(used, name, policy).catch((error: unknown) => this.#deps.ports.crash(errorOf(error)))
    return answer.ranges
  }

  mayBeReady({ log, name }: RangeQueueId, policy: LeasePolicy, reader?: string): boolean {
    const used = this.#use(log)
    return !used.drained.has(watchKeyOf(name, policy)) && declinedIn(used, name, reader)?.isPaused !== true
  }

  decline({ log, name }: RangeQueueId, { unsettledMax }: LeasePolicy, reader: string, ranges: readonly Range[]): void {
    const used = this.#use(log)
    const declined = declinedIn(used, name, reader) ?? new DeclinedRanges(this.#deps.ports.clock, () => wakeAll(used, name))
    used.declined.set(readerKeyOf(name, reader), declined)
    declined.add(ranges, unsettledMax)
    this.#declinedLog.log({ queue: name, log, offset: ranges[0]?.from, reader })
  }

  watch({ log, name }: RangeQueueId, wake: () => void): () => void {
    const { watchers } = this.#use(log)
    const ofQueue = watchers.get(name) ?? new Set()
    watchers.set(name, ofQueue.add(wake))
    return () => {
      if (ofQueue.delete(wake) && ofQueue.size === 0) watchers.delete(name)
    }
  }

  settle(
    { log, name }: RangeQueueId,
    { leaseMs }: LeasePolicy,
    owner: string,
    settlements: readonly RangeSettlement[],
  ): Promise<SettleOutcome> {
    return settleIn(this.#use(log, leaseMs), { kind: 'rangeSettle', name, owner, leaseMs, settlements })
  }

  accept({ log, name }: RangeQueueId, receipt: Receipt): Promise<SettleOutcome> {
    return settleIn(this.#use(log), { kind: 'rangeAccept', name, receipt })
  }

  defer({ log, name }: RangeQueueId, receipt: Receipt, leaseMs: number): Promise<SettleOutcome> {
    return settleIn(this.#use(log), { kind: 'rangeDefer', name, receipt, leaseMs })
  }

  suspend({ log, name }: RangeQueueId, receipt: Receipt, leaseMs: number): Promise<SettleOutcome> {
    return settleIn(this.#use(log), { kind: 'rangeSuspend', name, receipt, leaseMs })
  }

  async revoke({ log, name }: RangeQueueId, owner: string, messages: readonly LeasedRange[]): Promise<void> {
    const { session } = this.#use(log)
    await session.call({ kind: 'rangeRevoke', name, receipts: messages.map(({ from, attempt }) => ({ owner, position: from, attempt })) })
  }

  async releaseAll({ log, name }: RangeQueueId, owner: string): Promise<void> {
    await this.#logs.get(log)?.session.call({ kind: 'rangeRelease', name, owner })
  }

  progress({ log, name }: RangeQueueId): Promise<RangeProgress | undefined> {
    return this.#deps.progress(log, name)
  }

  stateOf({ log, name }: RangeQueueId, position: Position): Promise<RangeState | undefined> {
    return this.#deps.stateOf(log, name, position)
  }

  /** A failure also ends the wait, and the next `acquire` reports it. */
  async #awaitReady(used: UsedLog, name: string, policy: LeasePolicy): Promise<void> {
    const { session, drained } = used
    const key = watchKeyOf(name, policy)
    if (drained.has(key)) return
    drained.add(key)
    await session.query({ kind: 'rangeWatch', name, query: session.nextId(), policy }).catch(ignoreFailure)
    drained.delete(key)
    wakeAll(used, name)
  }

  #use(log: LogId, leaseMs = 0): UsedLog {
    const { clock } = this.#deps.ports
    let used = this.#logs.get(log)
    if (used === undefined) {
      used = { session: new LogSession(log, this.#deps), drained: new Set(), watchers: new Map(), declined: new Map(), usedUntilMs: 0 }
      this.#logs.set(log, used)
      if (this.#isStopped) used.session.stop()
      else this.#sweep ??= clock.after(IDLE_MS, this.#closeIdle)
    }
    used.usedUntilMs = Math.max(used.usedUntilMs, clock.monotonic() + leaseMs + IDLE_MS)
    return used
  }

  readonly #closeIdle = (): void => {
    const { clock } = this.#deps.ports
    for (const [log, { session, watchers, declined, usedUntilMs }] of this.#logs) {
      for (const [key, { isExpired }] of declined) if (isExpired) declined.delete(key)
      if (watchers.size > 0 || usedUntilMs > clock.monotonic()) continue
      this.#logs.delete(log)
      session.stop()
    }
    this.#sweep = this.#logs.size === 0 ? undefined : clock.after(IDLE_MS, this.#closeIdle)
  }
}

const queueNamed = (table: QueueTable, name: string) => [...table.rangeQueues.values()].find(({ row }) => row.name === name)

export function stateIn(table: QueueTable, name: string, position: Position): RangeState | undefined {
  const stored = queueNamed(table, name)
  if (stored === undefined) return undefined
  const holds = ({ from, to }: Range): boolean => from <= position && position < to
  const range = [...stored.ranges.values()].find(holds)
  if (range?.lease !== undefined) return 'in-flight'
  return range !== undefined || position >= stored.row.next || [...stored.parkings.values()].some(holds) ? 'waiting' : 'passed'
}

/** `first` is the start of the log. */
export function progressIn(table: QueueTable, name: string, first: Position): RangeProgress | undefined {
  const stored = queueNamed(table, name)
  if (stored === undefined) return undefined
  const next = Math.max(stored.row.next, first)
  const progress = { start: next, next, unsettled: 0 }
  const add = (range: Range, countMax: number): void => {
    const from = Math.max(range.from, first)
    if (from >= range.to) return
    progress.start = Math.min(progress.start, from)
    progress.unsettled += Math.min(range.to - from, countMax)
  }
  for (const range of stored.ranges.values()) add(range, Number.POSITIVE_INFINITY)
  for (const parking of stored.parkings.values()) add(parking, parking.count)
  return progress
}
