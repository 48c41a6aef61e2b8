// SPDX-License-Identifier: Apache-2.0
// Replays dead letters under their original ids. A successful write clears the dead letter; another rejection updates its reason.

import { sleep } from '#base/async/sleep'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Clock } from '#base/port/clock'
import type { MessageProperties } from '#contract/client/message-client'
import { type DeadLetter, type DeadLetterReader, recordProperties } from './dead-letter-reader.ts'
import type { DeadLetters } from './dead-letters.ts'
import { StoredRecord } from './stored-record.ts'

export interface ReplayDeps {
  readonly clock: Clock
  readonly reader: DeadLetterReader
  readonly deadLetters: Pick<DeadLetters, 'carried'>
  readonly decode: (headers: Buffer) => MessageProperties
  /** Free buffer capacity. */
  readonly freeBytes: () => number
  /** Hands a record's outputs to the lanes. Resolves with false if the connector stopped first. */
  readonly pass: (record: StoredRecord) => Promise<boolean>
}

/** Interval for polling buffer capacity and retrying the replay marker. */
const WAIT_MS = 200

export class Replay {
  readonly #deps: ReplayDeps
  #isBusy = false
  #isStopped = false

  constructor(deps: ReplayDeps) {
    this.#deps = deps
  }

  /** Starts replaying one dead letter or all, and resolves with the count. Rejects with conflict during another replay. */
  async start(id: string | undefined): Promise<number> {
    if (this.#isBusy)
      throw new PlatformError(ERROR_CODES.conflict, 'dead letters of this connector are already being replayed: try again later')
    this.#isBusy = true
    try {
      const locations = [...(await this.#deps.reader.locations())]
        .filter(([known]) => id === undefined || known === id)
        .map(([, location]) => location)
      void this.#send(locations)
      return locations.length
    } catch (error) {
      this.#isBusy = false
      throw error
    }
  }

  stop(): void {
    this.#isStopped = true
  }

  async #send(locations: readonly Parameters<DeadLetterReader['letterAt']>[0][]): Promise<void> {
    const { reader, freeBytes } = this.#deps
    for (const location of locations) {
      while (!this.#isStopped && freeBytes() <= 0) await sleep(this.#deps.clock, WAIT_MS)
      if (this.#isStopped) return
      const letter = await reader.letterAt(location)
      if (letter !== undefined && !this.#isStopped) await this.#replay(letter)
    }
    this.#isBusy = false
  }

  /** The letter is cleared when all outputs are finished, unless one has become a dead letter with the same id. */
  async #replay({ id, topic, payload, headers, timeMs, qos, retain, author }: DeadLetter): Promise<void> {
    const [, cluster = '', log, position, index] = /^(.*)-(\d+)-(\d+)(?:\.(\d+))?$/.exec(id) ?? []
    let [unfinished, isRefused] = [1, false]
    const finish = (record?: StoredRecord): void => {
      isRefused ||= record?.isRefused === true && record.id === id
      if (--unfinished === 0 && !isRefused) void this.#markReplayed(id)
    }
    const frame = { cluster, decode: (bytes: Buffer) => recordProperties(this.#deps.decode(bytes)) }
    const origin = { log: Number(log), isReplay: true, start: () => void unfinished++, finish }
    const record = new StoredRecord(frame, origin, Number(position), topic, payload, headers, { timeMs, qos, retain, author })
    if (index !== undefined) record.index = Number(index)
    if (await this.#deps.pass(record)) finish()
  }

  async #markReplayed(id: string): Promise<void> {
    while (!this.#isStopped && !(await this.#deps.deadLetters.carried(id))) await sleep(this.#deps.clock, WAIT_MS)
  }
}
