// SPDX-License-Identifier: Apache-2.0
// Limits what one admin request may spend on reading stored records, over all logs. Bytes alone are no limit, because a few compressed
// bytes can take seconds to unpack and a remote log may not answer.
import { waitAtMost } from '#base/async/deadline'
import type { Clock } from '#base/port/clock'
import type { EngineClient, ReadRequest, ReadResult } from '#contract/client/engine-client'

/** Below the deadline of queries between nodes. */
const DURATION_MS = 2_000
const BYTES_MAX = 64 * 1024 * 1024
/** What a read costs at least, because it may scan much and return nothing. */
const READ_COST_BYTES_MIN = 32 * 1024

export interface ScanLimits {
  readonly bytesMax?: number
  /** Lets every read finish and allows at least one, so that paging makes progress. */
  readonly mustProgress?: boolean
}

export class ScanBudget {
  readonly #clock: Clock
  readonly #mustProgress: boolean
  #bytesLeft: number
  /** Set by the first read. */
  #deadlineMs: number | undefined

  constructor(clock: Clock, { bytesMax = BYTES_MAX, mustProgress = false }: ScanLimits = {}) {
    this.#clock = clock
    this.#bytesLeft = bytesMax
    this.#mustProgress = mustProgress
  }

  /** Resolves with undefined if the budget is spent, or runs out during the read. Rejects if the read fails in time. */
  async read(store: Pick<EngineClient, 'read'>, request: ReadRequest): Promise<ReadResult | undefined> {
    const nowMs = this.#clock.monotonic()
    this.#deadlineMs ??= nowMs + DURATION_MS
    if (this.#bytesLeft <= 0 || nowMs >= this.#deadlineMs) return undefined
    // Charged in advance, so that concurrent scans cannot all start a read.
    this.#bytesLeft -= READ_COST_BYTES_MIN
    let isSettled = this.#mustProgress
    const reading = store.read(request).finally(() => {
      isSettled = true
    })
    if (!isSettled) await waitAtMost(this.#clock, this.#deadlineMs - nowMs, reading)
    if (!isSettled) return undefined
    const result = await reading
    this.#bytesLeft -= Math.max(0, result.batches.reduce((sum, { bytes }) => sum + bytes.length, 0) - READ_COST_BYTES_MIN)
    return result
  }
}
