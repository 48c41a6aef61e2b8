// SPDX-License-Identifier: Apache-2.0
// Decides when to write synchronously on the event loop. A small write to the page cache is faster than a round trip through the
// thread pool, but a stalled write blocks the loop. It is therefore allowed only shortly after a fast sync (D-157). Under fleet
// traffic, the loop may also sync such a write itself (D-1402).

/** Above this size, the copy costs as much as the round trip. */
const BYTES_MAX = 128 * 1024
/** With slower syncs, the round trip is negligible. */
const QUICK_MS = 10
/** How long a fast sync counts as evidence. Later, the file's tail may have left the page cache. */
const TRUST_MS = 1_000
/** Cooldown for all files after a write has stalled the loop. */
const DISTRUST_MS = 60_000
/** Inline syncs may take `meanMs` on average. Once they are `debtMsMax` behind, the pool takes over for a multiple of that debt. */
const SYNC_BUDGET = { meanMs: 2, debtMsMax: 50, cooldownFactor: 100 } as const

export const NO_TRUST = Number.NEGATIVE_INFINITY

/** Bounds the blocking calls in one iteration of the event loop. */
export interface BlockingBudget {
  /** Returns whether the caller may block the loop briefly. */
  tryBlock(): boolean
}

/** Shared by all files on a disk. */
export class InlineWritePolicy {
  readonly now: () => number
  readonly #blockingBudget: BlockingBudget | undefined
  #distrustEndMs = Number.NEGATIVE_INFINITY
  #syncDebtMs = 0
  #syncCooldownEndMs = Number.NEGATIVE_INFINITY

  /** `now`: a monotonic clock in milliseconds. Without `blockingBudget`, every sync uses the thread pool. */
  constructor(now: () => number, blockingBudget?: BlockingBudget) {
    this.now = now
    this.#blockingBudget = blockingBudget
  }

  /** Call after a sync. Returns the time until which the file's next write may be inline. */
  trustAfterSync(startedMs: number): number {
    const nowMs = this.now()
    return nowMs - startedMs <= QUICK_MS ? nowMs + TRUST_MS : NO_TRUST
  }

  /** `trustEndMs` is the file's last result of `trustAfterSync`. */
  allows(bytes: number, trustEndMs: number): boolean {
    const nowMs = this.now()
    return bytes <= BYTES_MAX && nowMs < trustEndMs && nowMs >= this.#distrustEndMs
  }

  /** Call after an inline write. */
  noteWrite(startedMs: number): void {
    const nowMs = this.now()
    if (nowMs - startedMs > QUICK_MS) this.#distrustEndMs = nowMs + DISTRUST_MS
  }

  /** Whether a sync that covers only one inline write may be inline too. */
  claimSync(nowMs: number): boolean {
    return nowMs >= this.#syncCooldownEndMs && nowMs >= this.#distrustEndMs && this.#blockingBudget?.tryBlock() === true
  }

  /** Call after an inline sync. */
  noteSync(startedMs: number): void {
    const nowMs = this.now()
    this.#syncDebtMs = Math.max(0, this.#syncDebtMs + nowMs - startedMs - SYNC_BUDGET.meanMs)
    if (this.#syncDebtMs <= SYNC_BUDGET.debtMsMax) return
    this.#syncCooldownEndMs = nowMs + SYNC_BUDGET.cooldownFactor * this.#syncDebtMs
    this.#syncDebtMs = 0
  }
}
