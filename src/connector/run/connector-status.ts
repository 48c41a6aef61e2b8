// SPDX-License-Identifier: Apache-2.0
// A connector's status, based on the remote system's latest response.

import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { Redact } from '#base/secret/redaction'

/** 'starting': the remote system has not responded yet. */
export type DegradedState = 'starting' | 'retrying' | 'blocked'

export interface LastError {
  readonly message: string
  readonly atMs: number
}

export class ConnectorStatus {
  /** Applied to every reason, because the other system may quote the connector's secrets. */
  readonly redact: Redact
  whereErrors = 0
  readonly #name: string
  readonly #clock: Clock
  readonly #logger: Logger
  #trouble: DegradedState | undefined
  #lastError: LastError | undefined

  constructor(name: string, clock: Clock, logger: Logger, trouble?: DegradedState, redact: Redact = (text) => text) {
    this.redact = redact
    this.#trouble = trouble
    this.#name = name
    this.#clock = clock
    this.#logger = logger
  }

  get trouble(): DegradedState | undefined {
    return this.#trouble
  }

  /** Kept after recovery. */
  get lastError(): LastError | undefined {
    return this.#lastError
  }

  succeeded(): void {
    if (this.#trouble !== undefined && this.#trouble !== 'starting')
      this.#logger.log('info', 'a connector has recovered', { connector: this.#name })
    this.#trouble = undefined
  }

  failed(trouble: DegradedState, answer: string): void {
    const reason = this.redact(answer)
    if (this.#trouble !== trouble) {
      const sentence =
        trouble === 'blocked' ? 'a connector is blocked until its configuration is fixed' : 'a connector cannot forward messages'
      this.#logger.log('warn', `${sentence}; nothing is lost`, { connector: this.#name, reason })
    }
    this.#trouble = trouble
    this.#lastError = { message: reason, atMs: this.#clock.realtime() }
  }

  /** Does not hide why the connector is retrying or blocked. */
  whereFailed(reason: string): void {
    this.whereErrors++
    if (this.#trouble === undefined) this.refused(reason)
  }

  /** A record was refused. */
  refused(reason: string): void {
    this.#lastError = { message: this.redact(reason), atMs: this.#clock.realtime() }
  }
}
