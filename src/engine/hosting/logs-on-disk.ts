// SPDX-License-Identifier: Apache-2.0
// The local data of logs. It is deleted only after the log has been removed from the catalogue, or has moved to other nodes.
import type { Kv } from '#base/port/kv'
import type { Logger } from '#base/port/logger'
import type { Ports } from '#base/port/ports'
import type { LogId } from '#contract/client/engine-client'
import type { LogGroups } from '../catalogue/dynamic-logs.ts'
import { firstDropMarker, removeStoredLog, setDropMarker, storedLogs } from '../log/store/log-removal.ts'
import type { Stripe } from '../log/stripe.ts'

export class LogsOnDisk {
  readonly #kv: Kv
  readonly #logger: Logger
  readonly #probe: Ports['probe']
  readonly #groups: LogGroups

  constructor({ kv, logger, probe }: Pick<Ports, 'kv' | 'logger' | 'probe'>, groups: LogGroups) {
    this.#kv = kv
    this.#logger = logger
    this.#probe = probe
    this.#groups = groups
  }

  /** At the start: the logs from `first` on that have files or keys, in ascending order. */
  async list(first: LogId): Promise<readonly LogId[]> {
    const withFiles = (await this.#groups.leftovers()).filter((log) => log >= first)
    return [...new Set([...withFiles, ...(await storedLogs(this.#kv, first))])].sort((a, b) => a - b)
  }

  /** Removes the group first, so that nothing is written any more. */
  async discard(log: LogId, stripe?: Stripe): Promise<void> {
    await this.#groups.remove(log)
    await stripe?.ended()
    await removeStoredLog(this.#kv, log)
  }

  /** Deletes the replica of a log that still exists. The marker keeps a half-deleted replica from being opened if the log moves back. */
  async drop(log: LogId, stripe?: Stripe): Promise<void> {
    await setDropMarker(this.#kv, log, true)
    this.#probe.reached('replica.drop-marked')
    await this.discard(log, stripe)
    this.#probe.reached('replica.state-cleared')
    await setDropMarker(this.#kv, log, false)
    this.#probe.reached('replica.dropped')
  }

  /** At the start: completes the drops that a crash interrupted. */
  async finishDrops(): Promise<void> {
    for (let log = await firstDropMarker(this.#kv); log !== undefined; log = await firstDropMarker(this.#kv)) await this.drop(log)
  }

  /**
   * Handles data of a log that the catalogue lacks. An id below `nextId` was removed, so its data is deleted; data of an unknown id is
   * kept.
   */
  async finishRemoval({ log, nextId }: { readonly log: LogId; readonly nextId: LogId }): Promise<void> {
    if (log >= nextId) {
      this.#logger.log('warn', 'there is data of a log that the catalogue does not know; it is kept, and not served', { log })
      return
    }
    this.#logger.log('info', 'finishing the removal of a log', { log })
    await this.discard(log)
  }
}
