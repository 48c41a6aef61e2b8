// SPDX-License-Identifier: Apache-2.0
// Rejects new clients promptly while the disk is full, because their sessions could not be written. Existing connections stay open.
import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'

/** The shortage may be transient, or the node may still free space itself. */
const GRACE_MS = 1_000
const LOG_INTERVAL_MS = 60_000

/** A client whose session is being opened. */
export interface ConnectingClient {
  reject(): void
}

export class FullDisk {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #connecting = new Set<ConnectingClient>()
  /** When the disk ran out of space; undefined while it has space. */
  #sinceMs: number | undefined
  #isFull = false
  #refused = 0
  #loggedAtMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock
    this.#logger = logger
  }

  get isFull(): boolean {
    return this.#isFull
  }

  /** Records the result of a free-space check. */
  update(hasSpace: boolean): void {
    if (hasSpace) {
      if (this.#isFull) this.#logger.log('info', 'disk space is available again: clients can connect', { refused: this.#refused })
      this.#sinceMs = undefined
      this.#isFull = false
      this.#refused = 0
      return
    }
    const nowMs = this.#clock.monotonic()
    this.#sinceMs ??= nowMs
    if (nowMs - this.#sinceMs < GRACE_MS) return
    this.#isFull = true
    const waiting = [...this.#connecting]
    this.#connecting.clear()
    this.#refused += waiting.length
    for (const client of waiting) client.reject()
    if (nowMs - this.#loggedAtMs < LOG_INTERVAL_MS) return
    this.#loggedAtMs = nowMs
    this.#logger.log('error', 'the disk is full: new clients are refused until space is freed', { refused: this.#refused })
  }

  /** Returns whether to reject a new client, and counts the rejection. */
  refuses(): boolean {
    if (this.#isFull) this.#refused++
    return this.#isFull
  }

  /** Rejects the client if the disk fills up before `opening` settles. */
  async during(client: ConnectingClient, opening: Promise<void>): Promise<void> {
    this.#connecting.add(client)
    try {
      await opening
    } finally {
      this.#connecting.delete(client)
    }
  }
}
