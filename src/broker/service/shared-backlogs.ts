// SPDX-License-Identifier: Apache-2.0
// Measures the backlogs of the shared subscriptions that this broker dispatches. A backlog has no counter, so it is counted in the logs.
// A round continues the previous count, and reads nothing for a group that is caught up or whose logs have not changed.
import { LoopShare } from '#base/async/loop-share'
import { ignoreFailure } from '#base/error'
import type { Clock, Timer } from '#base/port/clock'
import type { LogId, Position } from '#contract/client/engine-client'
import { ScanBudget, type ShardStore, type ShareGroup } from '#messaging'
import type { BacklogSample } from '../backlog/backlog-table.ts'
import type { Backlogs } from '../backlog/backlogs.ts'
import { scanBacklog } from './log-backlog.ts'

const PAUSE_MS = { min: 5000, max: 100_000 } as const
/** The pause as a multiple of the last round's duration, which keeps counting to 2 % of the time. */
const PAUSE_FACTOR = 50
/** Per group, log and round. The rest is extrapolated until later rounds have counted it. */
const SCAN_LIMITS = { bytesMax: 256 * 1024 } as const

type Group = Pick<ShareGroup, 'shared' | 'progress'>
type Store = Pick<ShardStore, 'extent' | 'heldBack' | 'isUnavailable' | 'read'>

/** The messages in [from, to) of a log. */
interface Tally {
  readonly from: Position
  readonly to: Position
  readonly messages: number
}

export class SharedBacklogs {
  readonly #clock: Clock
  readonly #store: Store
  readonly #groups: () => readonly Group[]
  readonly #backlogs: Pick<Backlogs, 'startRound'>
  readonly #tallies = new WeakMap<Group, ReadonlyMap<LogId, Tally>>()
  /** Also set during a round. Undefined while there are no groups. */
  #timer: Timer | undefined
  #isStopped = false

  constructor(clock: Clock, store: Store, groups: () => readonly Group[], backlogs: Pick<Backlogs, 'startRound'>) {
    this.#clock = clock
    this.#store = store
    this.#groups = groups
    this.#backlogs = backlogs
  }

  /** Call when a group is opened. */
  wake(pauseMs: number = PAUSE_MS.min): void {
    if (!this.#isStopped) this.#timer ??= this.#clock.after(pauseMs, () => void this.#measureAll())
  }

  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }

  async #measureAll(): Promise<void> {
    const startMs = this.#clock.monotonic()
    const share = new LoopShare(this.#clock)
    const round = this.#backlogs.startRound('shared-subscription')
    const groups = this.#groups()
    for (const group of groups) {
      await share.enter()
      if (this.#isStopped) return
      const sample = await this.#measure(group).catch(ignoreFailure)
      if (sample !== undefined) round.add(sample)
    }
    round.end()
    this.#timer = undefined
    const pauseMs = Math.ceil(PAUSE_FACTOR * (this.#clock.monotonic() - startMs))
    if (groups.length > 0) this.wake(Math.min(PAUSE_MS.max, Math.max(PAUSE_MS.min, pauseMs)))
  }

  async #measure(group: Group): Promise<BacklogSample> {
    const sample = { name: group.shared.name, messages: 0, isEstimate: false }
    const tallies = new Map<LogId, Tally>()
    // The ends are taken together with the progress, or messages that are dispatched during the count would be counted.
    for (const { log, next, open, first, end } of group
      .progress()
      .map((progress) => ({ ...this.#store.extent(progress.log), ...progress }))) {
      const [from, held] = [Math.max(first, next), this.#store.heldBack(log)]
      sample.messages += open.length + held
      sample.isEstimate ||= held > 0 || this.#store.isUnavailable(log)
      if (from >= end) continue
      const tally = await this.#count(group, log, from, end)
      tallies.set(log, tally)
      sample.messages += Math.round((tally.messages * (end - from)) / Math.max(1, tally.to - from))
      sample.isEstimate ||= tally.to < end
    }
    this.#tallies.set(group, tallies)
    return sample
  }

  async #count(group: Group, log: LogId, from: Position, end: Position): Promise<Tally> {
    const previous = this.#tallies.get(group)?.get(log)
    const tally = previous?.from === from && previous.to <= end ? previous : { from, to: from, messages: 0 }
    if (this.#store.isUnavailable(log)) return tally
    let { messages } = tally
    const range = { log, from: tally.to, filters: [group.shared.filter] }
    const { next } = await scanBacklog(this.#store, range, new ScanBudget(this.#clock, SCAN_LIMITS), ({ record }) => {
      if (record.position < end) messages++
      return record.position < end
    })
    return { from, to: Math.min(next, end), messages }
  }
}
