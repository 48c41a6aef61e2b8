// SPDX-License-Identifier: Apache-2.0
// The positions before which all dead letters of a connector have been replayed. They only rise, so an outdated floor is safe, and the
// topic is read again only after a replay.

import { ignoreFailure } from '#base/error'
import type { LogId, Position } from '#contract/client/engine-client'
import type { DeadLetterReader } from './dead-letter-reader.ts'

/** Later dead letters hold the floor until these are replayed. */
const TRACKED_MAX = 100_000

type Positions = ReadonlyMap<LogId, Position>

export class DeadLetterFloor {
  positions: Positions = new Map()
  readonly #reader: Pick<DeadLetterReader, 'scan'>
  #readTo: Positions = new Map()

  constructor(reader: Pick<DeadLetterReader, 'scan'>) {
    this.#reader = reader
  }

  /** The floor stays where it is while a log cannot be read. */
  async advance(): Promise<void> {
    await this.#advance().catch(ignoreFailure)
  }

  async #advance(): Promise<void> {
    let hasReplayed = false
    const readTo = await this.#reader.scan(this.#readTo, ({ isCarried }) => {
      hasReplayed ||= isCarried
    })
    if (hasReplayed) this.positions = await this.#find()
    this.#readTo = readTo
  }

  async #find(): Promise<Positions> {
    const open = new Map<string, readonly [LogId, Position]>()
    const untracked = new Map<LogId, Position>()
    const ends = await this.#reader.scan(this.positions, ({ id, isCarried }, log, position) => {
      open.delete(id)
      if (isCarried) return
      if (open.size < TRACKED_MAX) open.set(id, [log, position])
      else if (!untracked.has(log)) untracked.set(log, position)
    })
    const floor = new Map([...ends, ...untracked])
    for (const [log, position] of open.values()) floor.set(log, Math.min(position, floor.get(log) ?? position))
    return floor
  }
}
