// SPDX-License-Identifier: Apache-2.0
// The first stage of an append, which keeps each topic's batches in call order while its stripe splits (D-2123).
//
// A batch built under old routes can still be stored in the parent, or come back as moved. Later batches for the parent and the new child
// are therefore held until all earlier ones have an outcome. The moved and held batches are then divided by the current routes.
import { WRITE_BACKLOG_BYTES_MAX } from '#base/async/write-budget'
import type { Timer } from '#base/port/clock'
import type { Ports } from '#base/port/ports'
import type { AppendOutcome, EngineClient, LogDescription, LogId } from '#contract/client/engine-client'
import { parentIndexOf } from '#contract/client/stripe-lineage'
import type { RecordBatch } from '#contract/record/record-batch'
import type { StripeAddress, StripeRoutes } from '../catalogue/stripe-routes.ts'
import { type AppendDone, deferCallback } from '../log/append/append.ts'
import { MOVED } from '../log/append/moved-topics.ts'
import { appendDivided } from './divided-batch.ts'

/** Matches the time for which an append waits for a leader. */
export const HOLD_MS_MAX = 10_000
const BUSY: AppendOutcome = { kind: 'rejected', reason: 'busy' }
const STOPPING: AppendOutcome = { kind: 'rejected', reason: 'stopping' }

export interface RerouteDeps {
  readonly routes: Pick<StripeRoutes, 'addressOf' | 'initialCount'>
  /** Also describes a log that has only a provisional id. */
  readonly describe: (log: LogId) => LogDescription | undefined
  readonly successorOf: (log: LogId, topic: string) => LogId
  /** The next stage. */
  readonly append: EngineClient['append']
}

interface Entry {
  /** Rises in call order. */
  readonly order: number
  readonly log: LogId
  readonly batch: RecordBatch
  readonly done: AppendDone
}

interface Hold {
  readonly entries: Entry[]
  bytes: number
  /** The children that were routed to after a held or unanswered batch was built. Their batches are held too. */
  readonly children: Set<number>
  timer: Timer | undefined
}

/** The appends of this node to one stripe, under its provisional or final id. */
interface Lane {
  readonly index: number
  readonly parent: Lane | undefined
  inFlight: number
  /** Batches up to this order were abandoned, and are not sent again. */
  abandonedUpTo: number
  hold: Hold | undefined
}

export class ReroutedAppends {
  readonly #ports: Pick<Ports, 'clock' | 'probe'>
  readonly #deps: RerouteDeps
  readonly #lanes = new Map<string, Lane>()
  readonly #lanesByLog = new Map<LogId, Lane>()
  #lastOrder = 0
  #isStopped = false

  constructor(ports: Pick<Ports, 'clock' | 'probe'>, deps: RerouteDeps) {
    this.#ports = ports
    this.#deps = deps
  }

  /** Like `EngineClient.append`. Batches of other logs than durable stripes pass straight through. */
  readonly append: EngineClient['append'] = (log, batch, done) => {
    const lane = this.#lanesByLog.get(log) ?? this.#laneOfLog(log)
    if (lane === undefined) return this.#deps.append(log, batch, done)
    const order = ++this.#lastOrder
    const holder = holderOf(lane)
    if (holder !== undefined) return this.#hold(holder, { order, log, batch, done })
    lane.inFlight++
    this.#deps.append(log, batch, (outcome) => {
      lane.inFlight--
      if (outcome === MOVED) this.#onMoved(lane, { order, log, batch, done })
      else {
        // The held batches must not be stored before the publisher's retry.
        if (lane.hold !== undefined && isRetried(outcome)) this.#reject(lane.hold, BUSY)
        done(outcome)
      }
      if (lane.hold !== undefined) this.#release(lane)
    })
  }

  /** Call for each new route, and then `releaseAll`. */
  onRouted(parent: StripeAddress, child: number): void {
    const lane = this.#laneOf(parent)
    if (lane.inFlight > 0 || lane.hold !== undefined) this.#holdOf(lane).children.add(child)
  }

  releaseAll(): void {
    for (const lane of this.#lanes.values()) this.#release(lane)
  }

  /** Rejects the held batches of some logs, and those in flight that come back as moved. `isAffected` covers whole stripe sets. */
  abandon(isAffected: (log: LogId) => boolean, outcome = BUSY): void {
    for (const [log, first] of this.#lanesByLog) {
      if (!isAffected(log)) continue
      for (let lane: Lane | undefined = first; lane !== undefined; lane = lane.parent) {
        lane.abandonedUpTo = this.#lastOrder
        if (lane.hold !== undefined) this.#reject(lane.hold, outcome)
      }
    }
    this.releaseAll()
  }

  stop(): void {
    this.#isStopped = true
    this.abandon(() => true, STOPPING)
    for (const { hold } of this.#lanes.values()) hold?.timer?.cancel()
  }

  #laneOfLog(log: LogId): Lane | undefined {
    const description = this.#deps.describe(log)
    const address = description && this.#deps.routes.addressOf(description)
    if (address === undefined) return undefined
    const lane = this.#laneOf(address)
    this.#lanesByLog.set(log, lane)
    return lane
  }

  #laneOf(address: StripeAddress): Lane {
    const { storage, set, index } = address
    const key = `${storage} ${set} ${index}`
    let lane = this.#lanes.get(key)
    if (lane === undefined) {
      const parentIndex = parentIndexOf(index, this.#deps.routes.initialCount)
      const parent = parentIndex === undefined ? undefined : this.#laneOf({ ...address, index: parentIndex })
      lane = { index, parent, inFlight: 0, abandonedUpTo: 0, hold: undefined }
      this.#lanes.set(key, lane)
    }
    return lane
  }

  #holdOf(lane: Lane): Hold {
    lane.hold ??= { entries: [], bytes: 0, children: new Set(), timer: undefined }
    return lane.hold
  }

  #onMoved(lane: Lane, entry: Entry): void {
    this.#ports.probe.reached('stripe-split.batch-moved')
    if (entry.order <= lane.abandonedUpTo) entry.done(this.#isStopped ? STOPPING : BUSY)
    else this.#hold(lane, entry)
  }

  #hold(lane: Lane, entry: Entry): void {
    const hold = this.#holdOf(lane)
    hold.entries.push(entry)
    hold.bytes += entry.batch.bytes.length
    if (this.#isStopped) this.#reject(hold, STOPPING)
    else if (hold.bytes > WRITE_BACKLOG_BYTES_MAX) this.#reject(hold, BUSY)
    else
      hold.timer ??= this.#ports.clock.after(HOLD_MS_MAX, () => {
        this.#reject(hold, BUSY)
        this.#release(lane)
      })
  }

  #reject(hold: Hold, outcome: AppendOutcome): void {
    for (const { done } of takeEntries(hold)) deferCallback(done, outcome)
  }

  /** Ends a hold once nothing is in flight, unless the parent is sealed and this node has no route to the child yet. */
  #release(lane: Lane): void {
    const { hold } = lane
    if (hold === undefined || lane.inFlight > 0) return
    const { successorOf } = this.#deps
    const hasRoute = ({ log, batch }: Entry): boolean => batch.topics.some((topic) => successorOf(log, topic) !== log)
    if (hold.children.size === 0 && hold.entries.length > 0 && !hold.entries.some(hasRoute)) return
    if (lane.hold !== hold) return
    lane.hold = undefined
    for (const { log, batch, done } of takeEntries(hold)) appendDivided(batch, (topic) => successorOf(log, topic), this.append, done)
  }
}

/** The oldest of a lane and its ancestors that holds the lane's batches. */
function holderOf(lane: Lane): Lane | undefined {
  let holder = lane.hold === undefined ? undefined : lane
  for (let child = lane; child.parent !== undefined; child = child.parent)
    if (child.parent.hold?.children.has(child.index) === true) holder = child.parent
  return holder
}

function takeEntries(hold: Hold): readonly Entry[] {
  hold.timer?.cancel()
  hold.timer = undefined
  hold.bytes = 0
  return hold.entries.splice(0).sort((a, b) => a.order - b.order)
}

/** Whether the publisher will send the batch again. */
export const isRetried = (outcome: AppendOutcome): boolean =>
  outcome.kind === 'unknown' || (outcome.kind === 'rejected' && outcome.reason === 'busy')
