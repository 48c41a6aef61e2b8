// SPDX-License-Identifier: Apache-2.0
// What a log remembers of the nodes that write to it: the last numbers of each, and where their records are. Replicas that apply only take note, as the one
// that led compared before it proposed. What is noted again changes nothing: a replica may begin with a table that is newer than the entries it applies.
import type { AppendOutcome, Position } from '#contract/client/engine-client'
import type { EntryNumber } from './append-number.ts'

/** A writer has no more batches than this on their way. */
export const NUMBERS_KEPT = 8

/** Where the records of a batch are. One that was rejected for what its producer says ends at 0, and has the reason for a base. */
export interface Place {
  readonly base: Position
  readonly end: Position
}

export interface WrittenPlace extends Place {
  readonly number: number
}

/** By their place here in entries and in the store: the order is never changed. */
const REJECTIONS = ['sequence', 'producer-epoch'] as const

export const placeOfRejection = (reason: (typeof REJECTIONS)[number]): Place => ({ base: REJECTIONS.indexOf(reason), end: 0 })

export const outcomeAt = ({ base, end }: Place): AppendOutcome =>
  end > 0 ? { kind: 'appended', basePosition: base } : { kind: 'rejected', reason: REJECTIONS[base] ?? 'sequence' }

export interface Writer {
  readonly node: number
  readonly boot: number
  /** By ascending number, the last NUMBERS_KEPT. */
  readonly places: readonly WrittenPlace[]
}

export class WriterTable {
  readonly #writers = new Map<number, Writer>()

  get(node: number): Writer | undefined {
    return this.#writers.get(node)
  }

  get isEmpty(): boolean {
    return this.#writers.size === 0
  }

  /** By ascending node. */
  all(): readonly Writer[] {
    return [...this.#writers.values()].sort((a, b) => a.node - b.node)
  }

  restore(writers: readonly Writer[]): void {
    this.#writers.clear()
    for (const writer of writers) this.#writers.set(writer.node, writer)
  }

  note({ node, boot, number }: EntryNumber, base: Position, end: Position): void {
    const known = this.#writers.get(node)
    if (known !== undefined && boot < known.boot) return
    const before = known?.boot === boot ? known.places : []
    const places = before.filter((place) => place.number !== number)
    let at = places.length
    while (at > 0 && (places[at - 1] as WrittenPlace).number > number) at--
    places.splice(at, 0, { number, base, end })
    this.#writers.set(node, { node, boot, places: places.slice(-NUMBERS_KEPT) })
  }
}
