// SPDX-License-Identifier: Apache-2.0
// Sends copies of dead letters, each to one target, without waiting long for a queue whose log has no leader or no disk space.
import { waitAtMost } from '#base/async/deadline'
import type { EnqueueOutcome, Origin } from '#contract/client/queue-client'
import { loadRebuildCount } from '#messaging'
import type { AmqpContext } from '../context.ts'
import type { AmqpMessage } from '../message.ts'
import type { Target } from './destination.ts'
import type { Router } from './router.ts'

const ANSWER_MS_MAX = 2_000
/** Above the ids of lanes, and below the origins of moves. */
const REBUILT_ORIGINS_FIRST = 2 ** 49
const ORIGINS_PER_REBUILD = 2 ** 40

export interface Copy {
  readonly target: Target
  readonly message: AmqpMessage
  readonly origin: Origin
}

export class DeadLetterSender {
  readonly #context: Pick<AmqpContext, 'ports' | 'meta'>
  /** Added to the id of every origin. */
  #originOffset: number | undefined
  readonly #router: Pick<Router, 'deliver'>
  /** The number of overdue answers of each queue. Such a queue is sent nothing more, so that retries do not pile up in memory. */
  readonly #overdue = new Map<Target, number>()

  constructor(context: Pick<AmqpContext, 'ports' | 'meta'>, router: Pick<Router, 'deliver'>) {
    this.#context = context
    this.#router = router
  }

  /**
   * Sends all copies in one tick, so that a queue stores none after one that it did not. A late answer counts as 'failed', which is safe
   * because a queue drops the retry of a copy that it has stored. Other targets do not, and so have no deadline.
   */
  async send(copies: readonly Copy[]): Promise<ReadonlyMap<Copy, EnqueueOutcome>> {
    const offset = this.#originOffset ?? (await this.#loadOriginOffset())
    const outcomes = new Map<Copy, EnqueueOutcome>()
    const late = new Set<Copy>()
    const deliver = (copy: Copy): Promise<void> =>
      new Promise((resolve) => {
        const onEnqueued = (_tag: number, outcome: EnqueueOutcome): void => {
          if (late.has(copy)) this.#countOverdue(copy.target, -1)
          else outcomes.set(copy, outcome)
          resolve()
        }
        this.#router.deliver([copy.target], copy.message, { onEnqueued }, 0, {
          id: offset + copy.origin.id,
          sequence: copy.origin.sequence,
        })
      })
    const sent = copies.filter(({ target }) => !this.#overdue.has(target))
    const answers = sent.map(deliver)
    if (sent.length > 0) await waitAtMost(this.#context.ports.clock, ANSWER_MS_MAX, Promise.all(answers))
    await Promise.all(answers.filter((_, at) => sent[at]?.target.kind !== 'queue'))
    for (const copy of sent) if (!outcomes.has(copy)) late.add(copy)
    for (const { target } of late) this.#countOverdue(target, 1)
    for (const copy of copies) if (!outcomes.has(copy)) outcomes.set(copy, 'failed')
    return outcomes
  }

  /** A queue that was rebuilt from an older copy than its targets assigns sequences again, so each rebuild has its own origins. */
  async #loadOriginOffset(): Promise<number> {
    const rebuilds = await loadRebuildCount(this.#context.meta.kv)
    this.#originOffset = rebuilds === 0 ? 0 : REBUILT_ORIGINS_FIRST + rebuilds * ORIGINS_PER_REBUILD
    return this.#originOffset
  }

  #countOverdue(target: Target, change: 1 | -1): void {
    const count = (this.#overdue.get(target) ?? 0) + change
    if (count === 0) this.#overdue.delete(target)
    else this.#overdue.set(target, count)
  }
}
