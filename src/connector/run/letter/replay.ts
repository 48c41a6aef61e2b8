// SPDX-License-Identifier: Apache-2.0
// Replays dead letters under their original ids. A successful write clears the dead letter; another rejection updates its reason.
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
  /** Free buffer capacity. */
  readonly roomBytes: () => number
  /** Hands a record to the lanes. */
  readonly pass: (record: StoredRecord) => void
}

/** Interval for polling buffer capacity and retrying the replay marker. */
const WAIT_MS = 200

export class Replay {
  readonly #parts: ReplayParts
  #isBusy = false
  #isStopped = false

  constructor(parts: ReplayParts) {
    this.#parts = parts
  }

  /** Starts replaying one dead letter or all, and resolves with the count. Rejects with conflict during another replay. */
  async begin(id: string | undefined): Promise<number> {
    if (this.#isBusy)
      throw new PlatformError(ERROR_CODES.conflict, 'dead letters of this connector are already being replayed: try again later')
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
