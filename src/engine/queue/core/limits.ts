// SPDX-License-Identifier: Apache-2.0
// The limits on the memory that the queues of one log take.

export interface QueueLimits {
  /** A queue with this many unsettled messages delivers only requeued ones. */
  readonly unsettledMax: number
  /** Above this total for the log, the limit per queue halves with every `logUnsettledStep` more, down to `unsettledMin`. */
  readonly logUnsettledMax: number
  readonly logUnsettledStep: number
  readonly unsettledMin: number
  /** Per queue. The least recently used origin is forgotten first. */
  readonly originsMax: number
  readonly cacheBytes: number
}

/** The caps on unsettled messages also bound the entry that requeues them all, at about 20 bytes each. */
export const QUEUE_LIMITS: QueueLimits = {
  unsettledMax: 100_000,
  logUnsettledMax: 250_000,
  logUnsettledStep: 20_000,
  unsettledMin: 10,
  originsMax: 10_000,
  cacheBytes: 16 * 1024 * 1024,
}

/** The limits that are reported when they act on a queue. */
export type QueueLimit = 'unsettled' | 'logUnsettled' | 'deadLetters' | 'origins' | 'dropHead' | 'reject' | 'failures'
export type Limit = QueueLimit | 'session' | 'disk'

/**
 * The cap of each queue, given the unsettled messages of the whole log. The largest queues stop first, so n queues that take all they
 * can leave about 1.5 * logUnsettledStep / n to every other queue, while the total grows only with log(n) (D-1601).
 */
export function unsettledCapOf(limits: QueueLimits, total: number): number {
  const excess = total - limits.logUnsettledMax
  return excess <= 0 ? limits.unsettledMax : Math.max(limits.unsettledMax / 2 ** (excess / limits.logUnsettledStep), limits.unsettledMin)
}
