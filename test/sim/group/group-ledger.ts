// SPDX-License-Identifier: Apache-2.0
// The jobs that producers have sent, what each group's consumers have done with them, and the rules that relate the two.
import type { ClientContext } from '../kafka/kafka-client.ts'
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
  /** 'in doubt': sent, or its commit requested, without an acknowledgement. */
  status: 'uncommitted' | 'in doubt' | 'stored'
  offset?: number | undefined
}

export interface Delivery {
  readonly job: Job
  readonly offset: number
  readonly attempt: number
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

interface Progress {
  readonly attempts: Set<number>
  isProcessed: boolean
  isDeadLetter: boolean
  /** A later job of its message group was delivered before this one was processed. */
  isOvertaken: boolean
  /** When a consumer learnt that the job is settled. */
  settledAtMs: number
}

export class GroupLedger {
  readonly options: GroupOptions
  readonly #context: GroupContext
  readonly #progress = new Map<Job, Progress>()

  constructor(context: GroupContext, options: GroupOptions) {
    this.#context = context
    this.options = options
  }

  jobOf(value: string): Job {
    const job = this.#context.jobs.get(value)
    if (job?.topic !== this.options.topic) throw this.#violation('content', `got "${value}", which was not sent to its topic`)
    return job
  }

  /** One response, to a request that was sent at `requestedAtMs`. */
  receive(deliveries: readonly Delivery[], requestedAtMs: number): void {
    const { attemptsMax } = this.options
    for (const { job, offset, attempt } of deliveries) {
      const progress = this.#progressOf(job)
      const what = `got "${job.value}" in attempt ${attempt}`
      job.offset ??= offset
      if (job.offset !== offset) throw this.#violation('content', `${what} at offset ${offset} instead of ${job.offset}`)
      if (job.status === 'uncommitted') throw this.#violation('aborted', what)
      if (attempt > attemptsMax) throw this.#violation('protocol', `${what}, beyond the limit`)
      if (progress.attempts.has(attempt)) throw this.#violation('duplicate', `${what} twice`)
      if (progress.settledAtMs < requestedAtMs) throw this.#violation('duplicate', `${what}, after it was settled`)
      if (attempt === attemptsMax && !job.isPoison && deliveries.some((other) => other.job.isPoison))
        throw this.#violation('poison', `${what}, its last, together with a poison job`)
      if (attempt === attemptsMax && attempt > 1 && !job.isPoison) this.#context.probe.reached('group.good-last-attempt')
      job.status = 'stored'
      progress.attempts.add(attempt)
      if (job.messageGroup !== undefined) this.#markOvertaken(job, offset, requestedAtMs)
    }
  }

  /** Call before the acknowledgement is sent. */
  process(job: Job): void {
    this.#progressOf(job).isProcessed = true
    this.#context.probe.reached(`group.${this.options.name}.processed`)
  }

  /** The broker has confirmed the acknowledgement. */
  settle(job: Job): void {
    const progress = this.#progressOf(job)
    progress.settledAtMs = Math.min(progress.settledAtMs, this.#context.world.nowMs)
  }

  deadLetter(job: Job): void {
    if (job.status === 'uncommitted') throw this.#violation('aborted', `has the dead letter "${job.value}"`)
    this.#progressOf(job).isDeadLetter = true
    this.#context.probe.reached('group.dead-letter')
  }

  /** Describes the first job that the group has yet to settle. */
  get outstanding(): GroupViolation | undefined {
    for (const job of this.#context.jobs.values()) {
      if (job.topic !== this.options.topic || job.status !== 'stored') continue
      const progress = this.#progressOf(job)
      const checker = this.#faultOf(job, progress)
      if (checker === undefined) continue
      return this.#violation(
        checker,
        `owes "${job.value}" at offset ${job.offset}, which it got in the attempts [${[...progress.attempts]}]`,
      )
    }
    return undefined
  }

  /** Faults can use up the attempts of a good job unseen, with responses that are lost. */
  #faultOf(
    { isPoison, isCalm }: Job,
    { attempts, isProcessed, isDeadLetter, isOvertaken }: Progress,
  ): GroupViolation['checker'] | undefined {
    const { limit, attemptsMax } = this.options
    if (isOvertaken && !isDeadLetter) return 'order'
    if (isProcessed) return undefined
    if (limit === 'unreachable' || (limit === 'dead letters' && !isDeadLetter)) return 'lost'
    if (!isCalm) return undefined
    if (!attempts.has(attemptsMax)) return 'lost'
    return isPoison ? undefined : 'poison'
  }

  #markOvertaken({ topic, messageGroup }: Job, offset: number, requestedAtMs: number): void {
    for (const other of this.#context.jobs.values()) {
      if (other.topic !== topic || other.messageGroup !== messageGroup || other.offset === undefined) continue
      const progress = this.#progressOf(other)
      if (other.offset < offset) progress.isOvertaken ||= !progress.isProcessed
      else if (other.offset > offset && progress.settledAtMs < requestedAtMs)
        throw this.#violation('order', `got offset ${offset} of the message group ${messageGroup} after ${other.offset}`)
    }
  }

  #progressOf(job: Job): Progress {
    let progress = this.#progress.get(job)
    if (progress === undefined) {
      progress = { attempts: new Set(), isProcessed: false, isDeadLetter: false, isOvertaken: false, settledAtMs: Number.POSITIVE_INFINITY }
      this.#progress.set(job, progress)
    }
    return progress
  }

  #violation(checker: GroupViolation['checker'], message: string): GroupViolation {
    return new GroupViolation(checker, `the group '${this.options.name}' ${message}`)
  }
}
