// SPDX-License-Identifier: Apache-2.0
// Sends dead letters through their connector again, with the ids that they had. One stops being a dead letter when the target has taken it; refused again, it is one with the new reason.
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import { sleep } from '#base/pace/sleep'
import type { Clock } from '#base/port/clock'
import type { MessageProperties } from '#contract/client/message-client'
import { StoredRecord } from '../stored-record.ts'
import type { DeadLetters } from './dead-letters.ts'
import { type Letter, type LetterBox, recordProperties } from './letter-box.ts'

export interface ReplayParts {
  readonly clock: Clock
  readonly box: LetterBox
  readonly deadLetters: Pick<DeadLetters, 'carried'>
  readonly decode: (headers: Buffer) => MessageProperties
  /** Bytes of records that there is room for now. */
  readonly roomBytes: () => number
  /** Hands a record to the lanes. */
  readonly pass: (record: StoredRecord) => void
}

/** Between two looks for room, and before a message is stored once more. */
const WAIT_MS = 200

export class Replay {
  readonly #parts: ReplayParts
  #isBusy = false
  #isStopped = false

  constructor(parts: ReplayParts) {
    this.#parts = parts
  }

  /** Resolves with the number of letters that are on their way from now on: that of one record, or all. Rejects with conflict while others are. */
  async begin(id: string | undefined): Promise<number> {
    if (this.#isBusy)
      throw new PlatformError(ERROR_CODES.conflict, 'dead letters of this connector are on their way already: try again later')
    this.#isBusy = true
    try {
      const places = [...(await this.#parts.box.places())].filter(([known]) => id === undefined || known === id).map(([, place]) => place)
      void this.#send(places)
      return places.length
    } catch (error) {
      this.#isBusy = false
      throw error
    }
  }

  stop(): void {
    this.#isStopped = true
  }

  async #send(places: readonly Parameters<LetterBox['letterAt']>[0][]): Promise<void> {
    const { box, roomBytes, pass } = this.#parts
    for (const place of places) {
      while (!this.#isStopped && roomBytes() <= 0) await sleep(this.#parts.clock, WAIT_MS)
      if (this.#isStopped) return
      const letter = await box.letterAt(place)
      if (letter !== undefined && !this.#isStopped) pass(this.#recordOf(letter))
    }
    this.#isBusy = false
  }

  #recordOf({ id, topic, payload, headers, timeMs, qos, retain }: Letter): StoredRecord {
    const [, cluster = '', log, position] = /^(.*)-(\d+)-(\d+)$/.exec(id) ?? []
    const frame = { cluster, decode: (bytes: Buffer) => recordProperties(this.#parts.decode(bytes)) }
    const origin = {
      log: Number(log),
      isReplay: true,
      begin: () => undefined,
      finish: (record: StoredRecord) => void (record.isRefused || this.#note(id)),
    }
    return new StoredRecord(frame, origin, Number(position), topic, payload, headers, { timeMs, qos, retain })
  }

  async #note(id: string): Promise<void> {
    while (!this.#isStopped && !(await this.#parts.deadLetters.carried(id))) await sleep(this.#parts.clock, WAIT_MS)
  }
}
