// SPDX-License-Identifier: Apache-2.0
// Retention of one partition: the log gives up its oldest chunks by age and by bytes, and its files follow.
import type { PartitionKeeping } from '#contract/client/partition-client'
import { Retention, type RetentionLimits } from '../../log/retention.ts'
import type { SegmentStore } from '../../log/segment-retention.ts'
import type { Stripe } from '../../log/stripe.ts'
import type { StripeMetrics } from '../../log/stripe-metrics.ts'
import type { RetentionRound } from '../upkeep.ts'

export class PartitionRetention implements RetentionRound {
  readonly files: SegmentStore
  /** As of now. */
  readonly limits: RetentionLimits
  readonly #retention: Retention

  /** `keeping`: undefined while it is not known, and then everything is kept. */
  constructor({ machine }: Stripe, files: SegmentStore, keeping: () => PartitionKeeping | undefined, metrics: StripeMetrics) {
    this.files = files
    this.limits = {
      get maxAgeMs() {
        return keeping()?.maxAgeMs ?? 0
      },
      get maxBytes() {
        return keeping()?.maxBytes ?? 0
      },
    }
    this.#retention = new Retention(machine, this.limits, metrics)
  }

  async run(nowMs: number, stopped: () => boolean): Promise<void> {
    await this.#retention.run(nowMs, stopped)
    await this.files.reclaim()
  }
}
