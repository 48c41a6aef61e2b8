// SPDX-License-Identifier: Apache-2.0
// Keeps handovers and this node's backups apart. A backup reads the metadata before the logs, and would otherwise get messages from after a
// handover without its boundary. Every engine takes part in every handover, so the node only has to refuse its own part (D-2854).
import { sleep } from '#base/async/sleep'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { SplitExclusion } from '#contract/client/cluster/split-exclusion'

const POLL_MS = 20
const WAIT_MS_MAX = 10_000

export class BackupHolds {
  readonly #clock: Clock
  readonly #isPaused: () => boolean
  readonly #holds = new Set<object>()

  /** `isPaused` tells whether a handover of any tenant is in progress here. */
  constructor(clock: Clock, isPaused: () => boolean) {
    this.#clock = clock
    this.#isPaused = isPaused
  }

  get isHeld(): boolean {
    return this.#holds.size > 0
  }

  /** Extends the holds against splits to handovers. */
  around(splits: Pick<SplitExclusion, 'hold'>): Pick<SplitExclusion, 'hold'> {
    return {
      hold: async (kind) => {
        const hold = await splits.hold(kind)
        const release = (): void => {
          this.#holds.delete(hold)
          hold.release()
        }
        this.#holds.add(hold)
        const deadlineMs = this.#clock.monotonic() + WAIT_MS_MAX
        while (this.#isPaused() && this.#clock.monotonic() < deadlineMs) await sleep(this.#clock, POLL_MS)
        if (!this.#isPaused()) return { verify: () => hold.verify(), release }
        release()
        throw new PlatformError(ERROR_CODES.conflict, 'topics are changing their storage: try again when that has finished')
      },
    }
  }
}
