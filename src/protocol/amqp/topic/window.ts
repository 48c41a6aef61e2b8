// SPDX-License-Identifier: Apache-2.0
// Consecutive records of a log that are forwarded together. A target gets its share in one tick, for which queues and streams guarantee
// that no message is stored after one that was refused. A retry can therefore resume at the first refused position.
import type { Position } from '#contract/client/engine-client'
import type { EnqueueListener, EnqueueOutcome, Origin } from '#contract/client/queue-client'
import type { AmqpMessage } from '../message.ts'
import type { Target } from '../routing/destination.ts'
import type { Router } from '../routing/router.ts'

/** Bound the memory and the event-loop time of a fan-out. */
const BYTES_MAX = 4 * 1024 * 1024
const COPIES_MAX = 2048

/** Stands in for a uid for all targets that are not queues. */
export const OTHER_TARGETS = 0

export const uidOf = (target: Target): number => (target.kind === 'queue' ? target.uid : OTHER_TARGETS)

export interface Copy {
  readonly target: Target
  readonly message: AmqpMessage
  readonly position: Position
  readonly origin: Origin
}

export class Window {
  /** By the uid of the target, in log order. */
  readonly copies = new Map<number, Copy[]>()
  /** The position after the last record. */
  end: Position = 0
  #count = 0
  #bytes = 0

  get isFull(): boolean {
    return this.#count >= COPIES_MAX || this.#bytes >= BYTES_MAX
  }

  add(copy: Copy): void {
    const uid = uidOf(copy.target)
    const others = this.copies.get(uid)
    if (others === undefined) this.copies.set(uid, [copy])
    else others.push(copy)
    this.#count++
    this.#bytes += copy.message.body.length + copy.message.properties.length
  }

  /** Resolves with the position at which the target continues, which is `end` if it took everything. */
  async send(router: Pick<Router, 'forward'>, uid: number): Promise<Position> {
    const copies = this.copies.get(uid)
    if (copies === undefined) return this.end
    return await new Promise((resolve) => {
      let next = this.end
      let pending = copies.length
      for (const { target, message, position, origin } of copies) {
        const listener: EnqueueListener = {
          onEnqueued(_tag, outcome) {
            if (mustRetry(target, outcome)) next = Math.min(next, position)
            if (--pending === 0) resolve(next)
          },
        }
        router.forward(target, message, listener, origin)
      }
    })
  }
}

/** 'full' is final from other targets than queues. With reject-publish-dlx, it means that the message was dead-lettered. */
const mustRetry = (target: Target, outcome: EnqueueOutcome): boolean =>
  outcome === 'failed' ||
  outcome === 'lost' ||
  (outcome === 'full' && target.kind === 'queue' && target.deadLetter?.includesRefused !== true)
