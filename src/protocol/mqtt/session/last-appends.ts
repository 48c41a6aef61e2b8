// SPDX-License-Identifier: Apache-2.0
// The last batch in each stored log that has a message of one connection. In a cluster, a session stays open until they have an outcome,
// so that a takeover by another node waits for them or has them refused (D-4190).
import type { LogId } from '#contract/client/engine-client'
import type { Publisher } from '#messaging'

export class LastAppends {
  #log: LogId = -1
  #batch = 0
  /** Most clients publish to one log. */
  #others: Map<LogId, number> | undefined

  note(log: LogId, batch: number): void {
    if (log !== this.#log && this.#batch !== 0) {
      this.#others ??= new Map()
      this.#others.set(this.#log, this.#batch)
    }
    this.#log = log
    this.#batch = batch
  }

  /** Undefined if all have an outcome. Never rejects. */
  whenSettled(publisher: Pick<Publisher, 'whenSettled'>): Promise<void> | undefined {
    if (this.#batch === 0) return undefined
    const last = [...(this.#others ?? []), [this.#log, this.#batch] as const]
    const waits = last.flatMap(([log, batch]) => publisher.whenSettled(log, batch) ?? [])
    return waits.length === 0 ? undefined : Promise.all(waits).then(() => undefined)
  }
}
