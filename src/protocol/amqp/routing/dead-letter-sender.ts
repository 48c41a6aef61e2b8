// SPDX-License-Identifier: Apache-2.0
// Sends copies of dead letters, each to one target, without waiting long for a queue whose log has no leader or no disk space.
import { waitAtMost } from '#base/async/deadline'
import type { Clock } from '#base/port/clock'
import type { EnqueueOutcome, Origin } from '#contract/client/queue-client'
import type { AmqpMessage } from '../message.ts'
import type { Target } from './destination.ts'
import type { Router } from './router.ts'

const ANSWER_MS_MAX = 2_000

export interface Copy {
  readonly target: Target
  readonly message: AmqpMessage
  readonly origin: Origin
}

export class DeadLetterSender {
  readonly #clock: Clock
  readonly #router: Pick<Router, 'deliver'>
  /** The number of overdue answers of each queue. Such a queue is sent nothing more, so that retries do not pile up in memory. */
  readonly #overdue = new Map<Target, number>()

  constructor(clock: Clock, router: Pick<Router, 'deliver'>) {
    this.#clock = clock
    this.#router = router
  }

  /**
   * Sends all copies in one tick, so that a queue stores none after one that it did not. A late answer counts as 'failed', which is safe
   * because a queue drops the retry of a copy that it has stored. Other targets do not, and so have no deadline.
   */
  async send(copies: readonly Copy[]): Promise<ReadonlyMap<Copy, EnqueueOutcome>> {
    const outcomes = new Map<Copy, EnqueueOutcome>()
    const late = new Set<Copy>()
    const deliver = (copy: Copy): Promise<void> =>
      new Promise((resolve) => {
        const onEnqueued = (_tag: number, outcome: EnqueueOutcome): void => {
          if (late.has(copy)) this.#countOverdue(copy.target, -1)
          else outcomes.set(copy, outcome)
          resolve()
        }
        this.#router.deliver([copy.target], copy.message, { onEnqueued }, 0, copy.origin)
      })
    const sent = copies.filter(({ target }) => !this.#overdue.has(target))
    const answers = sent.map(deliver)
    if (sent.length > 0) await waitAtMost(this.#clock, ANSWER_MS_MAX, Promise.all(answers))
    await Promise.all(answers.filter((_, at) => sent[at]?.target.kind !== 'queue'))
    for (const copy of sent) if (!outcomes.has(copy)) late.add(copy)
    for (const { target } of late) this.#countOverdue(target, 1)
    for (const copy of copies) if (!outcomes.has(copy)) outcomes.set(copy, 'failed')
    return outcomes
  }

  #countOverdue(target: Target, change: 1 | -1): void {
    const count = (this.#overdue.get(target) ?? 0) + change
    if (count === 0) this.#overdue.delete(target)
    else this.#overdue.set(target, count)
  }
}
