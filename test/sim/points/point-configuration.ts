// SPDX-License-Identifier: Apache-2.0
// The seeded settings of continuous backup. Points last a few seconds, so that a short run renews its bases and prunes.
import type { Config } from '#base/config/schema'
import type { BackendConditions } from '../archive/backend.ts'
import type { SimRandom } from '../world/random.ts'

export interface PointFaultRates {
  /** Mean time between two periods in which the store is slow, down or read-only; 0 for none. */
  readonly outagePeriodMs: number
  /** Mean time between two shortages of space on all disks, which end the hold on entries; 0 for none. */
  readonly shortagePeriodMs: number
  /** The probability that the writer is paused or partitioned during a put, and returns when another one writes. */
  readonly rivalRatio: number
  /** The probability that the logs are cut long after the metadata, so that only the barrier keeps them in step. */
  readonly slowCutRatio: number
  /** The probability of a fault when the writer has finished a step. */
  readonly stepRatio: number
  /** The probability that a base takes longer than a point waits for it. */
  readonly slowBaseRatio: number
  /** Replaces `slowBaseRatio` from a gap until the next complete point. */
  readonly slowRepairRatio: number
  /** Mean time between two losses or corruptions of an object that the newest point needs; 0 for none. */
  readonly damagePeriodMs: number
}

export interface PointConfiguration {
  readonly backup: Config['backup']
  readonly backend: BackendConditions
  readonly faults: PointFaultRates
  /** The write-ahead log is so small that entries are compacted as soon as the hold allows it. */
  readonly hasSmallWal: boolean
  /** The writer also uploads between points. */
  readonly hasBacklog: boolean
  /** The restore waits until the faults have ended and the backups have resumed. */
  readonly restoresLate: boolean
}

export function drawPointConfiguration(random: SimRandom, isCalm: boolean): PointConfiguration {
  const fault = (...values: readonly number[]): number => (isCalm ? 0 : random.pick([0, ...values]))
  return {
    backup: { archive: 'vault', interval: random.pick([1_000, 1_000, 2_000]), keep: random.pick([2_000, 5_000, 12_000]) },
    backend: {
      delayMs: random.pick([1, 10, 40]),
      lossRatio: fault(0.01, 0.05),
      lateRatio: fault(0.01, 0.05),
      listLagMs: fault(500, 5_000),
    },
    faults: {
      outagePeriodMs: fault(5_000, 12_000),
      rivalRatio: fault(0.03, 0.1),
      stepRatio: fault(0, 0.1),
      slowBaseRatio: fault(0, 0.1),
      slowRepairRatio: isCalm ? 0 : 0.3,
      shortagePeriodMs: random.pick([0, 3_000, 8_000]),
      slowCutRatio: random.pick([0, 0.2, 0.5]),
      damagePeriodMs: random.stream('damage').pick([0, 0, 6_000]),
    },
    hasSmallWal: random.chance(0.5),
    hasBacklog: random.chance(0.5),
    restoresLate: !isCalm && random.chance(0.5),
  }
}
