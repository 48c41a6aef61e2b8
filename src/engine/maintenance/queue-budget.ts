// SPDX-License-Identifier: Apache-2.0
// Decides when the queues on a node may not grow: at their budget, or when they would take the space of unread messages (D-1620).
import { formatSize } from '#base/config/text/size'
import { purgeMargin } from '#base/disk-limits'
import type { Logger } from '#base/port/logger'

/** The part of the disk that "auto" gives to queues. */
const BUDGET_PART = 1 / 2
/** Queues that work must survive a shortage, so they may still grow by this part of the purge margin. */
const GROWTH_PART = 1 / 4
/** Hysteresis: publishers resume this part of the budget, or of the allowed growth, below the limit. */
const RESUME_PART = 1 / 10

export class QueueBudget {
  /** limits.disk_queue_max: Infinity for "auto", 0 for no budget. */
  bytesMax: number
  readonly #logger: Logger
  /** The smallest size of the queues since the disk last had enough space. */
  #levelBytes = Number.POSITIVE_INFINITY
  #reason: string | undefined

  constructor(bytesMax: number, logger: Logger) {
    this.bytesMax = bytesMax
    this.#logger = logger
  }

  /** Why queues may not grow, if so. */
  get reason(): string | undefined {
    return this.#reason
  }

  /** `isContended`: more space can only come from unread messages. Returns the bytes by which the queues may still grow. */
  update(queueBytes: number, diskBytes: number, isContended: boolean): number {
    this.#levelBytes = isContended ? Math.min(this.#levelBytes, queueBytes) : queueBytes
    const budget = this.bytesMax === Number.POSITIVE_INFINITY ? Math.floor(diskBytes * BUDGET_PART) : this.bytesMax
    const factor = this.#reason === undefined ? 1 : 1 - RESUME_PART
    const belowBudget = budget === 0 ? Number.POSITIVE_INFINITY : budget * factor - queueBytes
    const belowLevel = isContended ? this.#levelBytes + purgeMargin(diskBytes) * GROWTH_PART * factor - queueBytes : belowBudget
    if (belowBudget < 0) this.#report(`queues have reached limits.disk_queue_max (${formatSize(budget)})`, queueBytes)
    else this.#report(belowLevel < 0 ? 'disk space is low' : undefined, queueBytes)
    return Math.min(belowBudget, belowLevel)
  }

  #report(reason: string | undefined, bytes: number): void {
    const wasBlocked = this.#reason !== undefined
    this.#reason = reason
    if (reason !== undefined && !wasBlocked) this.#logger.log('warn', `publishers to queues are blocked: ${reason}`, { bytes })
    else if (reason === undefined && wasBlocked) this.#logger.log('info', 'publishers to queues resume', { bytes })
  }
}
