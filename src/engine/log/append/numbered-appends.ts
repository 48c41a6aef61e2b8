// SPDX-License-Identifier: Apache-2.0
// Deduplicates and orders numbered batches on the leader. Each number is checked against the writer table and the batches in flight
// before anything is proposed.

import type { NumberedRange, WriterTable } from '../state/writer-table.ts'
import type { AppendNumber, NumberedOutcome } from './append-number.ts'

export type NumberedCallback = (outcome: NumberedOutcome) => void

/** An accepted numbered batch that has no outcome yet. */
export class NumberedAppend {
  readonly number: AppendNumber
  readonly #callbacks: NumberedCallback[]
  readonly #onSettled: (append: NumberedAppend) => void

  constructor(number: AppendNumber, done: NumberedCallback, onSettled: (append: NumberedAppend) => void) {
    this.number = number
    this.#callbacks = [done]
    this.#onSettled = onSettled
  }

  /** Gives a retry of this batch the same outcome. */
  addWaiter(done: NumberedCallback): void {
    this.#callbacks.push(done)
  }

  readonly settle = (outcome: NumberedOutcome): void => {
    this.#onSettled(this)
    for (const done of this.#callbacks) done(outcome)
  }
}

/** How a batch's number relates to the log. 'next' means that the batch should be proposed. */
export type Verdict =
  | 'next'
  | 'outOfOrder'
  | 'fenced'
  | { readonly kind: 'inFlight'; readonly append: NumberedAppend }
  | { readonly kind: 'stored'; readonly place: NumberedRange }

export class NumberedAppends {
  readonly #table: WriterTable
  /** By node, in order of acceptance. */
  readonly #inFlight = new Map<number, NumberedAppend[]>()
  /** By node: a batch that arrived while this replica had unapplied entries, and the commit index at that time. */
  readonly #arrivals = new Map<number, Pick<AppendNumber, 'boot' | 'number'> & { readonly commit: number }>()

  constructor(table: WriterTable) {
    this.#table = table
  }

  classify({ node, boot, number, lowest }: AppendNumber): Verdict {
    const inFlight = this.#inFlight.get(node) ?? []
    const writer = this.#table.get(node)
    if (boot < Math.max(inFlight.at(-1)?.number.boot ?? 0, writer?.boot ?? 0)) return 'fenced'
    let last: number | undefined
    if (writer?.boot === boot) {
      const place = writer.places.find((one) => one.number === number)
      if (place !== undefined) return { kind: 'stored', place }
      last = writer.places.at(-1)?.number
    }
    for (const append of inFlight) {
      if (append.number.boot !== boot) continue
      if (append.number.number === number) return { kind: 'inFlight', append }
      last = Math.max(last ?? 0, append.number.number)
    }
    const isNext = last === undefined ? number === lowest : number === last + 1 || (number === lowest && number > last)
    return isNext ? 'next' : 'outOfOrder'
  }

  /** Whether entries that were committed when the batch first arrived are still unapplied. */
  isEarly({ node, boot, number }: AppendNumber, { commit, applied }: { readonly commit: number; readonly applied: number }): boolean {
    const known = this.#arrivals.get(node)
    const arrival = known?.boot === boot && known.number === number ? known : { boot, number, commit }
    if (applied >= arrival.commit) this.#arrivals.delete(node)
    else this.#arrivals.set(node, arrival)
    return applied < arrival.commit
  }

  start(number: AppendNumber, done: NumberedCallback): NumberedAppend {
    const append = new NumberedAppend(number, done, (settled) => this.#end(settled))
    const inFlight = this.#inFlight.get(number.node)
    if (inFlight === undefined) this.#inFlight.set(number.node, [append])
    else inFlight.push(append)
    return append
  }

  /** Withdraws a batch that could not be proposed. Its successors are refused from now on, even before its outcome is reported. */
  withdraw(number: AppendNumber): void {
    const append = this.#inFlight.get(number.node)?.find((other) => other.number === number)
    if (append !== undefined) this.#end(append)
  }

  /** Starts a new term. Batches that were in flight are now in the table or lost; each still gets its outcome. */
  clear(): void {
    this.#inFlight.clear()
  }

  #end(append: NumberedAppend): void {
    const inFlight = this.#inFlight.get(append.number.node)
    const at = inFlight?.indexOf(append) ?? -1
    if (at >= 0) inFlight?.splice(at, 1)
  }
}
