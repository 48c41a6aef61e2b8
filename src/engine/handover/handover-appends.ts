// SPDX-License-Identifier: Apache-2.0
// The stage of a tenant's appends that keeps them in call order across a handover. A batch waits here while its topics are paused, or
// while their former logs are searched for repeats. A batch that fails takes the waiting ones behind it along, because they must not be
// stored before the publisher's retry.
import { WRITE_BACKLOG_BYTES_MAX } from '#base/async/write-budget'
import { ignoreFailure } from '#base/error'
import type { Timer } from '#base/port/clock'
import type { Ports } from '#base/port/ports'
import type { AppendOutcome, EngineClient, LogDescription, LogId } from '#contract/client/engine-client'
import { PAUSED_LOG } from '#contract/client/handover-client'
import { type RecordBatch, RecordCursor } from '#contract/record/record-batch'
import { locationOfLog, type TopicMove } from '#contract/topic/topic-move'
import { WaitingSequences } from '../external/waiting-sequences.ts'
import { type AppendDone, deferCallback } from '../log/append/append.ts'
import { withoutDuplicates } from '../log/append/duplicates.ts'
import { appendDivided } from '../split/divided-batch.ts'
import { HOLD_MS_MAX, isRetried } from '../split/rerouted-appends.ts'
import type { RepeatFinder } from './repeat-finder.ts'

const BUSY: AppendOutcome = { kind: 'rejected', reason: 'busy' }

export interface HandoverAppendsDeps {
  /** Also describes a log that has only a provisional id. */
  readonly describe: (log: LogId) => LogDescription | undefined
  /** Follows the splits that have happened since a topic was routed to `log`. */
  readonly successorOf: (log: LogId, topic: string) => LogId
  readonly repeats: Pick<RepeatFinder, 'find'>
  /** Names the log that gets a sequence which was appended to PAUSED_LOG. */
  readonly onRouted: (publisher: number, sequence: number, log: LogId) => void
  readonly onUnknownOutcome: (log: LogDescription) => void
  /** The next stage. */
  readonly append: EngineClient['append']
}

interface HeldBatch {
  readonly batch: RecordBatch
  readonly done: AppendDone
}

interface SearchedBatch extends HeldBatch {
  readonly log: LogId
  /** Undefined during the search. */
  repeats: readonly number[] | undefined
}

interface UnansweredBatch {
  /** Not the batch: a Set's replaced tables would keep its buffer until a full collection (D-156). */
  readonly topics: readonly string[]
  /** Set once a pause waits for the outcome. */
  waiters?: (() => void)[]
}

export class HandoverAppends {
  /** The sequences of the batches that have waited here. */
  readonly sequences = new WaitingSequences()
  readonly #ports: Pick<Ports, 'clock' | 'probe'>
  readonly #deps: HandoverAppendsDeps
  readonly #unanswered = new Set<UnansweredBatch>()
  /** By stripe set or independent log, because neither a provisional id nor a split may reorder them. No queue is empty. */
  readonly #searched = new Map<string, SearchedBatch[]>()
  readonly #paused: HeldBatch[] = []
  #pausedBytes = 0
  #timer: Timer | undefined

  constructor(ports: Pick<Ports, 'clock' | 'probe'>, deps: HandoverAppendsDeps) {
    this.#ports = ports
    this.#deps = deps
  }

  /** Like `EngineClient.append`. */
  readonly append: EngineClient['append'] = (log, batch, done) => {
    if (log === PAUSED_LOG) return this.#hold(batch, done)
    const description = this.#deps.describe(log)
    if (description === undefined || description.storage === 'memory' || description.partition !== undefined)
      return this.#deps.append(log, batch, done)
    const unanswered: UnansweredBatch = { topics: batch.topics }
    const settle: AppendDone = (outcome) => {
      this.#unanswered.delete(unanswered)
      if (isRetried(outcome)) this.#onFailed(description, unanswered, outcome)
      done(outcome)
      if (unanswered.waiters !== undefined) for (const resolve of unanswered.waiters) resolve()
    }
    this.#unanswered.add(unanswered)
    const search = this.#deps.repeats.find(log, batch)
    if (search === undefined && (this.#searched.size === 0 || !this.#searched.has(queueOf(description))))
      this.#deps.append(log, batch, settle)
    else this.#enqueue(queueOf(description), { ...this.#held(batch, settle), log, repeats: search === undefined ? [] : undefined }, search)
  }

  /** Resolves when the batches so far that have moved topics have outcomes. */
  async drain(move: TopicMove): Promise<void> {
    const outcomeOf = (unanswered: UnansweredBatch): Promise<void> =>
      new Promise((resolve) => {
        unanswered.waiters = [...(unanswered.waiters ?? []), resolve]
      })
    await Promise.all([...this.#unanswered].filter(({ topics }) => topics.some((topic) => move.concerns(topic))).map(outcomeOf))
  }

  resume(logOf: (topic: string) => LogId): void {
    const record = new RecordCursor()
    for (const { batch, done } of this.#takePaused()) {
      for (record.reset(batch); batch.hasSequences && record.next(); )
        if (record.sequence >= 0) this.#deps.onRouted(record.publisher, record.sequence, logOf(batch.topics[record.topic] as string))
      appendDivided(batch, logOf, this.append, done)
    }
  }

  /** Rejects all waiting batches. */
  abandon(): void {
    for (const queue of [...this.#searched.keys()]) this.#rejectSearched(queue)
    this.#rejectPaused()
  }

  #held(batch: RecordBatch, done: AppendDone): HeldBatch {
    const settleSequences = batch.hasSequences ? this.sequences.add(batch) : undefined
    return {
      batch,
      done: (outcome) => {
        settleSequences?.()
        done(outcome)
      },
    }
  }

  #hold(batch: RecordBatch, done: AppendDone): void {
    this.#ports.probe.reached('handover.batch-held')
    const isFull = this.#pausedBytes > WRITE_BACKLOG_BYTES_MAX
    this.#paused.push(this.#held(batch, done))
    this.#pausedBytes += batch.bytes.length
    if (isFull) this.#rejectPaused()
    else this.#timer ??= this.#ports.clock.after(HOLD_MS_MAX, () => this.#rejectPaused())
  }

  #takePaused(): readonly HeldBatch[] {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#pausedBytes = 0
    return this.#paused.splice(0)
  }

  #rejectPaused(): void {
    for (const { done } of this.#takePaused()) deferCallback(done, BUSY)
  }

  #onFailed(log: LogDescription, { waiters }: UnansweredBatch, outcome: AppendOutcome): void {
    if (outcome.kind === 'unknown') this.#deps.onUnknownOutcome(log)
    this.#rejectSearched(queueOf(log))
    if (waiters !== undefined) this.#rejectPaused()
  }

  #enqueue(key: string, entry: SearchedBatch, search: Promise<readonly number[]> | undefined): void {
    const queue = this.#searched.get(key) ?? []
    queue.push(entry)
    this.#searched.set(key, queue)
    void search?.catch(ignoreFailure).then((repeats) => {
      if (this.#searched.get(key) !== queue) return
      entry.repeats = repeats
      if (repeats === undefined) this.#rejectSearched(key)
      else this.#release(key, queue)
    })
  }

  #release(key: string, queue: SearchedBatch[]): void {
    const { successorOf, append } = this.#deps
    while (queue[0]?.repeats !== undefined) {
      const { log, batch, repeats: offsets, done } = queue[0]
      queue.shift()
      if (queue.length === 0) this.#searched.delete(key)
      const rest = offsets.length === 0 ? batch : withoutDuplicates(batch, { offsets })
      if (rest === undefined) deferCallback(done, { kind: 'appended', basePosition: 0 })
      else appendDivided(rest, (topic) => successorOf(log, topic), append, done)
    }
  }

  #rejectSearched(key: string): void {
    const entries = this.#searched.get(key)?.splice(0) ?? []
    this.#searched.delete(key)
    for (const { done } of entries) deferCallback(done, BUSY)
  }
}

const queueOf = (log: LogDescription): string => `${locationOfLog(log)} ${log.topic}`
