// SPDX-License-Identifier: Apache-2.0
// The jobs that producers have sent, what each group's consumers have done with them, and the rules that relate the two.

import type { ClientContext } from '../kafka/kafka-client.ts'
import type { RestorePoint, TopicDeletion } from '../operation/operation.ts'
import type { GroupConfiguration } from './group-configuration.ts'

export class GroupViolation extends Error {
  override readonly name = 'GroupViolation'
  readonly checker: 'lost' | 'poison' | 'duplicate' | 'content' | 'order' | 'aborted' | 'protocol'

  constructor(checker: GroupViolation['checker'], message: string) {
    super(`${checker}: ${message}`)
    this.checker = checker
  }
}

export interface Job {
  /** Unique within the run. */
  readonly value: string
  readonly topic: string
  readonly isPoison: boolean
  /** Sent and consumed without faults and beside at most one poison job, so that nothing excuses its reaching the delivery limit. */
  readonly isCalm: boolean
  readonly messageGroup?: string | undefined
  /** 'in doubt': sent, or its commit requested, without an acknowledgement. 'erased': sent after the backup that was restored. */
  status: 'uncommitted' | 'in doubt' | 'stored' | 'erased'
  offset?: number | undefined
  /** The log of a RocketMQ message, once it has been delivered. */
  log?: number | undefined
  readonly sentMs: number
  /** When an acknowledgement or a delivery first showed that the job is stored. */
  storedMs?: number | undefined
}

const NEVER = Number.POSITIVE_INFINITY

export function markStored({ world }: GroupContext, job: Job, offset: number | undefined): void {
  job.status = 'stored'
  job.offset = offset
  job.storedMs ??= world.nowMs
}

/** Only the jobs that were stored before the backup began are certain to be restored. */
export function rewindJobs({ jobs }: GroupContext, { fromMs, toMs }: RestorePoint): void {
  for (const job of jobs.values()) {
    if (job.status === 'uncommitted' || (job.storedMs ?? NEVER) < fromMs) continue
    Object.assign(job, { status: job.sentMs > toMs ? 'erased' : 'in doubt', offset: undefined, log: undefined, storedMs: undefined })
  }
}

export interface Delivery {
  readonly job: Job
  readonly offset: number
  readonly attempt: number
  readonly log?: number
}

export interface GroupContext extends ClientContext {
  readonly configuration: GroupConfiguration
  /** Jobs by value. */
  readonly jobs: Map<string, Job>
}

export interface GroupOptions {
  readonly name: string
  readonly topic: string
  readonly attemptsMax: number
  /** What becomes of a job at the limit. A run never reaches an 'unreachable' limit, so consumers reject poison jobs themselves. */
  readonly limit: 'discards' | 'dead letters' | 'unreachable'
}

/** Times of first occurrence, or NEVER. */
interface Progress {
  /** By attempt. */
  readonly attempts: Map<number, number>
  processedAtMs: number
  deadLetterAtMs: number
  /** A later job of its message group was delivered before this one was processed. */
  overtakenAtMs: number
  /** A consumer learnt that the job is settled. */
  settledAtMs: number
  /** A survivor may have dead-lettered the job, and lack the dead letter. */
  mayBeLost: boolean
}

export class GroupLedger {
  readonly options: GroupOptions
  readonly #context: GroupContext
  readonly #progress = new Map<Job, Progress>()
  #deletion: Readonly<TopicDeletion> | undefined

  constructor(context: GroupContext, options: GroupOptions) {
    this.#context = context
    this.options = options
  }

  jobOf(value: string): Job {
    const job = this.#context.jobs.get(value)
    if (job?.topic !== this.options.topic) throw this.#violation('content', `got "${value}", which was not sent to its topic`)
    if (job.status === 'erased') throw this.#violation('content', `got "${value}", which was sent after the backup that was restored`)
    return job
  }

  /** One response, to a request that was sent at `requestedAtMs`. */
  receive(deliveries: readonly Delivery[], requestedAtMs: number): void {
    const { attemptsMax } = this.options
    for (const { job, offset, attempt, log } of deliveries) {
      const progress = this.#progressOf(job)
      const what = `got "${job.value}" in attempt ${attempt}`
      job.offset ??= offset
      if (job.offset !== offset) throw this.#violation('content', `${what} at offset ${offset} instead of ${job.offset}`)
      if (job.status === 'uncommitted') throw this.#violation('aborted', what)
      if (this.#isDeleted(job, requestedAtMs)) throw this.#violation('content', `${what}, after its topic was deleted`)
      if (attempt > attemptsMax) throw this.#violation('protocol', `${what}, beyond the limit`)
      if (progress.attempts.has(attempt)) throw this.#violation('duplicate', `${what} twice`)
      if (progress.settledAtMs < requestedAtMs) throw this.#violation('duplicate', `${what}, after it was settled`)
      if (attempt === attemptsMax && !job.isPoison && deliveries.some((other) => other.job.isPoison))
        throw this.#violation('poison', `${what}, its last, together with a poison job`)
      if (attempt === attemptsMax && attempt > 1 && !job.isPoison) this.#context.probe.reached('group.good-last-attempt')
      markStored(this.#context, job, offset)
      job.log = log
      progress.attempts.set(attempt, this.#context.world.nowMs)
      if (job.messageGroup !== undefined) this.#markOvertaken(job, offset, requestedAtMs)
    }
  }

  /** Call before the acknowledgement is sent. */
  process(job: Job): void {
    this.#note(job, 'processedAtMs')
    this.#context.probe.reached(`group.${this.options.name}.processed`)
  }

  /** The broker has confirmed the acknowledgement. */
  settle(job: Job): void {
    this.#note(job, 'settledAtMs')
  }

  deadLetter(job: Job): void {
    if (job.status === 'uncommitted') throw this.#violation('aborted', `has the dead letter "${job.value}"`)
    this.#note(job, 'deadLetterAtMs')
    this.#context.probe.reached('group.dead-letter')
  }

  onDeletion(deletion: Readonly<TopicDeletion>): void {
    this.#deletion = deletion
  }

  /** What consumers did after the backup must happen again. What they did during it may. */
  onRestore({ kind, fromMs, toMs }: RestorePoint): void {
    for (const job of this.#context.jobs.values()) {
      const progress = this.#progressOf(job)
      for (const [attempt, atMs] of progress.attempts) if (atMs >= fromMs) progress.attempts.delete(attempt)
      for (const event of ['settledAtMs', 'overtakenAtMs'] as const) if (progress[event] >= fromMs) progress[event] = NEVER
      for (const event of ['processedAtMs', 'deadLetterAtMs'] as const) if (progress[event] > toMs) progress[event] = NEVER
      progress.mayBeLost = kind === 'survivor' && this.options.limit === 'dead letters' && job.sentMs <= toMs
    }
  }

  /** Describes the first job that the group has yet to settle. */
  get outstanding(): GroupViolation | undefined {
    for (const job of this.#context.jobs.values()) {
      if (job.topic !== this.options.topic || job.status !== 'stored' || this.#mayBeDeleted(job)) continue
      const progress = this.#progressOf(job)
      const checker = this.#faultOf(job, progress)
      if (checker === undefined) continue
      return this.#violation(
        checker,
        `owes "${job.value}" at offset ${job.offset}, which it got in the attempts [${[...progress.attempts.keys()]}]`,
      )
    }
    return undefined
  }

  /** Faults can use up the attempts of a good job unseen, with responses that are lost. */
  #faultOf(
    { isPoison, isCalm }: Job,
    { attempts, processedAtMs, deadLetterAtMs, overtakenAtMs, mayBeLost }: Progress,
  ): GroupViolation['checker'] | undefined {
    const { limit, attemptsMax } = this.options
    const isDeadLetter = deadLetterAtMs < NEVER || mayBeLost
    if (overtakenAtMs < NEVER && !isDeadLetter) return 'order'
    if (processedAtMs < NEVER) return undefined
    if (limit === 'unreachable' || (limit === 'dead letters' && !isDeadLetter)) return 'lost'
    if (!isCalm) return undefined
    if (!attempts.has(attemptsMax)) return 'lost'
    return isPoison ? undefined : 'poison'
  }

  #mayBeDeleted({ topic, sentMs }: Job): boolean {
    return topic === this.#deletion?.topic && sentMs <= this.#deletion.keptAfterMs
  }

  #isDeleted({ topic, storedMs = NEVER }: Job, requestedAtMs: number): boolean {
    return topic === this.#deletion?.topic && storedMs < this.#deletion.goneBeforeMs && this.#deletion.keptAfterMs < requestedAtMs
  }

  #note(job: Job, event: Exclude<keyof Progress, 'attempts' | 'mayBeLost'>): void {
    const progress = this.#progressOf(job)
    progress[event] = Math.min(progress[event], this.#context.world.nowMs)
  }

  /** A deleted topic may continue in another log too. */
  #markOvertaken(job: Job, offset: number, requestedAtMs: number): void {
    const { topic, messageGroup, log } = job
    for (const other of this.#context.jobs.values()) {
      if (other.topic !== topic || other.messageGroup !== messageGroup || other.offset === undefined) continue
      const mayBeElsewhere = this.#context.configuration.movesTopics === true || this.#mayBeDeleted(job) || this.#mayBeDeleted(other)
      if (mayBeElsewhere && other.log !== log) continue
      const progress = this.#progressOf(other)
      if (other.offset < offset && progress.processedAtMs === NEVER) this.#note(other, 'overtakenAtMs')
      else if (other.offset > offset && progress.settledAtMs < requestedAtMs)
        throw this.#violation('order', `got offset ${offset} of the message group ${messageGroup} after ${other.offset}`)
    }
  }

  #progressOf(job: Job): Progress {
    let progress = this.#progress.get(job)
    if (progress === undefined) {
      progress = {
        attempts: new Map(),
        processedAtMs: NEVER,
        deadLetterAtMs: NEVER,
        overtakenAtMs: NEVER,
        settledAtMs: NEVER,
        mayBeLost: false,
      }
      this.#progress.set(job, progress)
    }
    return progress
  }

  #violation(checker: GroupViolation['checker'], message: string): GroupViolation {
    return new GroupViolation(checker, `the group '${this.options.name}' ${message}`)
  }
}
