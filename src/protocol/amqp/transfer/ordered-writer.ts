// SPDX-License-Identifier: Apache-2.0
// Stores batches of messages that still exist elsewhere, in order. It sends only as many as fit under the length limits of their queues,
// because a full queue would drop its head, or dead-letter the newcomer.
//
// Each message has a sequence of the writer's origin, so a queue stores none after one that it refused, and drops a repeat. A queue also
// drops any lower sequence, so a message keeps its sequence for a retry only while nothing else has been sent ahead of it.
import { waitAtMost } from '#base/async/deadline'
import { isPlatformError } from '#base/error'
import type { ClientScope } from '#broker'
import type { EnqueueOutcome, Origin } from '#contract/client/queue-client'
import { AmqpError } from '../codec/amqp-error.ts'
import type { AmqpContext } from '../context.ts'
import type { AmqpMessage } from '../message.ts'
import type { Target } from '../routing/destination.ts'
import type { Router } from '../routing/router.ts'
import { queueSettingsOf } from '../topology/arguments.ts'
import type { Queue } from '../topology/model.ts'
import type { Topology } from '../topology/topology.ts'

export interface WriterDeps extends AmqpContext {
  readonly topology: Topology
  readonly router: Router
}

export interface Routed {
  /** Identifies the message when it is offered again. */
  readonly key: unknown
  readonly message: AmqpMessage
  /** Not empty. */
  readonly targets: readonly Target[]
}

export interface Stop {
  readonly kind: 'full' | 'unavailable'
  readonly reason: string
}

/** The length of a batch's prefix, and why it ends there. */
export interface Prefix {
  readonly count: number
  readonly stop: Stop | undefined
}

interface Sequenced extends Pick<Routed, 'key' | 'targets'> {
  readonly sequence: number
  /** Also set by a late answer. A repeat then needs no capacity. */
  isStored?: boolean
}

interface Capacity {
  messages: number
  bytes: number
}

/** Above the uids of queues, and below the origins of forwarders. */
const ORIGINS_FIRST = 2 ** 51
const ANSWER_MS_MAX = 5_000

const unavailable = (reason: string): Stop => ({ kind: 'unavailable', reason })
const NO_ANSWER = unavailable('the target does not answer: its log has no leader or no disk space')

export class OrderedWriter {
  readonly #deps: WriterDeps
  readonly #scope: ClientScope
  readonly #origin: number
  #lastSequence: number
  /** Sent, but not known to be stored. In sequence order. */
  #unconfirmed: readonly Sequenced[] = []
  /** Nothing more is sent while answers are overdue, so that retries do not pile up in memory. */
  #unanswered = 0
  #answered = Promise.resolve()

  /** `earlier` continues after the last stored message of another writer. Its id has 48 bits. */
  constructor(deps: WriterDeps, scope: ClientScope, earlier?: Origin) {
    this.#deps = deps
    this.#scope = scope
    this.#origin = ORIGINS_FIRST + (earlier?.id ?? deps.ports.random.bytes(6).readUIntBE(0, 6))
    this.#lastSequence = earlier?.sequence ?? 0
  }

  /** Why waiting will not get the message stored. */
  refusalOf({ message: { body }, targets }: Routed): string | undefined {
    for (const target of targets) {
      if (target.kind === 'destination' && target.refusal !== undefined) return target.refusal
      if (target.kind === 'queue' && body.length > (limitsOf(target)?.bytes ?? body.length))
        return `a message of ${body.length} bytes exceeds the length limit in bytes of the queue '${target.name}'`
    }
    return this.#scope.checkSize(body.length)
  }

  /** How many of the messages could be stored now. */
  async fit(batch: readonly Routed[]): Promise<Prefix> {
    const refusal = this.#scope.refusal(this.#deps.engine.queues.isBlocked)
    if (refusal !== undefined) return { count: 0, stop: unavailable(refusal) }
    if (this.#unanswered > 0) return { count: 0, stop: NO_ANSWER }
    const capacities = new Map<Target, Capacity | undefined>()
    const firstNew = batch.findIndex((routed, at) => !isRepeat(routed, this.#unconfirmed[at]) || this.#unconfirmed[at]?.isStored !== true)
    for (const [count, { message, targets }] of batch.entries())
      for (const target of targets) {
        if (target.kind !== 'queue' || firstNew < 0 || count < firstNew) continue
        try {
          if (!capacities.has(target)) capacities.set(target, await this.#capacityOf(target))
        } catch (error) {
          if (!(isPlatformError(error) || error instanceof AmqpError)) throw error
          return { count, stop: unavailable(error.message) }
        }
        const capacity = capacities.get(target)
        if (capacity === undefined) continue
        capacity.messages--
        capacity.bytes -= message.body.length
        if (capacity.messages < 0 || capacity.bytes < 0) return { count, stop: stopAt([target], 'full') }
      }
    return { count: batch.length, stop: undefined }
  }

  /** One call at a time. Offer the rest again in the same order. */
  async write(batch: readonly Routed[]): Promise<Prefix> {
    const fitting = await this.fit(batch)
    const sent = batch.slice(0, fitting.count)
    if (sent.length === 0) return fitting
    const outcomes = await this.#send(sent)
    const first = sent.findIndex((_, at) => outcomes[at] !== 'stored')
    const count = first < 0 ? sent.length : first
    this.#unconfirmed = this.#unconfirmed.slice(count)
    for (const { message } of sent.slice(0, count))
      this.#scope.charge(1, message.body.length, message.body.length + message.properties.length)
    return first < 0 ? fitting : { count, stop: stopAt(sent[first]?.targets ?? [], outcomes[first]) }
  }

  /** Whether a target may still store messages of the last write. */
  get isInDoubt(): boolean {
    return this.#unanswered > 0
  }

  /** The keys of the messages that were sent, and that no write has reported as stored. */
  unconfirmedKeys(): ReadonlySet<unknown> {
    return new Set(this.#unconfirmed.map(({ key }) => key))
  }

  /** Waits for all answers, without a deadline. Resolves with the unconfirmed keys whose messages were stored after all. */
  async lateKeys(): Promise<ReadonlySet<unknown>> {
    await this.#answered
    return new Set(this.#unconfirmed.filter(({ isStored }) => isStored === true).map(({ key }) => key))
  }

  /** Sends the whole batch in one tick, which makes each message depend on the one before. */
  async #send(batch: readonly Routed[]): Promise<readonly (EnqueueOutcome | undefined)[]> {
    const { router, ports } = this.#deps
    const outcomes = new Array<EnqueueOutcome | undefined>(batch.length)
    const sequenced = this.#sequence(batch)
    this.#answered = new Promise<void>((resolve) => {
      const onEnqueued = (at: number, outcome: EnqueueOutcome): void => {
        outcomes[at] = outcome
        const sent = sequenced[at] as Sequenced
        sent.isStored ||= outcome === 'stored'
        if (--this.#unanswered === 0) resolve()
      }
      const listener = { onEnqueued }
      this.#unanswered = batch.length
      for (const [at, { message, targets }] of batch.entries())
        router.deliver(targets, message, listener, at, { id: this.#origin, sequence: (sequenced[at] as Sequenced).sequence })
    })
    await waitAtMost(ports.clock, ANSWER_MS_MAX, this.#answered)
    return outcomes
  }

  #sequence(batch: readonly Routed[]): readonly Sequenced[] {
    const firstNew = batch.findIndex((routed, at) => !isRepeat(routed, this.#unconfirmed[at]))
    if (firstNew >= 0)
      this.#unconfirmed = [
        ...this.#unconfirmed.slice(0, firstNew),
        ...batch.slice(firstNew).map(({ key, targets }) => ({ key, targets, sequence: ++this.#lastSequence })),
      ]
    return this.#unconfirmed
  }

  /** Undefined if the queue has no limit. */
  async #capacityOf(queue: Queue): Promise<Capacity | undefined> {
    const { topology, engine } = this.#deps
    const limits = limitsOf(queue)
    if (limits === undefined) return undefined
    const { ready, readyBytes } = await topology.withQueue(queue, (id) => engine.queues.stats(id))
    return { messages: limits.messages - ready, bytes: limits.bytes - readyBytes }
  }
}

const isRepeat = ({ key, targets }: Routed, earlier: Sequenced | undefined): boolean =>
  earlier !== undefined &&
  earlier.key === key &&
  earlier.targets.length === targets.length &&
  targets.every((target, at) => target === earlier.targets[at])

/** Undefined without limits. Those of a stream are its retention. */
function limitsOf(queue: Queue): Capacity | undefined {
  if (queue.type === 'stream') return undefined
  const { lengthMax, bytesMax } = queueSettingsOf(queue)
  if (lengthMax === undefined && bytesMax === undefined) return undefined
  return { messages: lengthMax ?? Number.POSITIVE_INFINITY, bytes: bytesMax ?? Number.POSITIVE_INFINITY }
}

function stopAt(targets: readonly Target[], outcome: EnqueueOutcome | undefined): Stop {
  const [only] = targets
  const name = targets.length === 1 && only?.kind === 'queue' ? `the queue '${only.name}'` : 'a target'
  if (outcome === 'full') return { kind: 'full', reason: `${name} is full` }
  if (outcome === undefined) return NO_ANSWER
  return unavailable(`${name} ${outcome === 'deleted' ? 'was deleted' : 'is unavailable'}`)
}
