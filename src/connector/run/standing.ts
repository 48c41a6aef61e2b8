// SPDX-License-Identifier: Apache-2.0
// How a connector is doing, as the other system has answered last.

import type { Clock } from '#base/port/clock'
import type { Logger } from '#base/port/logger'
import type { Redact } from '#base/secret/redaction'

/** 'starting': nothing is known of the other system yet. */
export type Trouble = 'starting' | 'retrying' | 'blocked'

export interface LastError {
  readonly message: string
  readonly atMs: number
}

export class Standing {
  /** Applied to every reason, because the other system may quote the connector's secrets. */
  readonly redact: Redact
  readonly #name: string
  readonly #clock: Clock
  readonly #logger: Logger
  #trouble: Trouble | undefined
  #lastError: LastError | undefined

  constructor(name: string, clock: Clock, logger: Logger, trouble?: Trouble, redact: Redact = (text) => text) {
    this.redact = redact
    this.#trouble = trouble
    this.#name = name
    this.#clock = clock
    this.#logger = logger
  }

  get trouble(): Trouble | undefined {
    return this.#trouble
  }

  /** Stays when all is well again. */
  get lastError(): LastError | undefined {
    return this.#lastError
  }

  /** Messages get through. */
  worked(): void {
    if (this.#trouble !== undefined && this.#trouble !== 'starting')
      this.#logger.log('info', 'messages of a connector get through again', { connector: this.#name })
    this.#trouble = undefined
  }

  failed(trouble: Trouble, answer: string): void {
    const reason = this.redact(answer)
    if (this.#trouble !== trouble) {
      const sentence = trouble === 'blocked' ? 'a connector waits until its set-up is mended' : 'messages of a connector do not get through'
      this.#logger.log('warn', `${sentence}; nothing is lost`, { connector: this.#name, reason })
    }
    this.#trouble = trouble
    this.#lastError = { message: reason, atMs: this.#clock.realtime() }
  }

  /** A record was refused. */
  refused(reason: string): void {
    this.#lastError = { message: this.redact(reason), atMs: this.#clock.realtime() }
  }
}
