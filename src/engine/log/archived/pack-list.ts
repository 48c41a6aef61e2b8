// SPDX-License-Identifier: Apache-2.0
// Reads a log's pack lists from the store. Years of history make too many packs to keep in memory.
import { must } from '#base/assert'
import type { Kv } from '#base/port/kv'
import type { Position } from '#contract/client/engine-client'
import type { StripeMachine } from '../stripe-machine.ts'
import { parseJson } from './archive-keys.ts'
import type { Pack } from './pack.ts'

const PAGE_PACKS = 256

export class PackList {
  readonly #kv: Kv
  readonly #machine: StripeMachine

  constructor(kv: Kv, machine: StripeMachine) {
    this.#kv = kv
    this.#machine = machine
  }

  /** Resolves when the store has every change of the table that was applied before the call. */
  async upToDate(): Promise<void> {
    const { writer } = must(this.#machine.stored, 'only a log that is stored lists its packs')
    // The machine writes nothing while a snapshot replaces its state.
    if (writer.writtenIndex < this.#machine.archive.index && !this.#machine.isAbandoned) await this.#machine.persist()
  }

  /** The first packs of a series that end after a position. */
  async after(series: number, position: Position, limit: number): Promise<readonly Pack[]> {
    const pairs = await this.#kv.scan({ ...this.#machine.archive.keys.packsAfter(series, position), limit })
    return pairs.map(({ value }) => parseJson<Pack>(value))
  }

  /** Whether a series lists the pack, given all entries applied before the call. */
  async has(series: number, { name, to }: Pick<Pack, 'name' | 'to'>): Promise<boolean> {
    await this.upToDate()
    const [listed] = await this.after(series, to - 1, 1)
    return listed?.name === name
  }

  /** All packs of a series that end after a position. */
  async *each(series: number, position: Position): AsyncGenerator<Pack, void> {
    for (let from: Position | undefined = position; from !== undefined; ) {
      const packs: readonly Pack[] = await this.after(series, from, PAGE_PACKS)
      yield* packs
      from = packs[PAGE_PACKS - 1]?.to
    }
  }

  /** The first pack of a series, within [from, to), whose newest record was appended at or after a time. */
  async since(series: number, timeMs: number, from: Position, to: Position): Promise<Pack | undefined> {
    let found: Pack | undefined
    for (let [low, high] = [from, to]; low < high; ) {
      const middle = low + Math.floor((high - low) / 2)
      const [pack] = await this.after(series, middle, 1)
      if (pack !== undefined && pack.newestMs < timeMs) low = pack.to
      else {
        found = pack ?? found
        high = Math.min(middle, pack?.from ?? middle)
      }
    }
    return found
  }
}
