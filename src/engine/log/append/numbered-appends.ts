// SPDX-License-Identifier: Apache-2.0
// The leader's side of numbered appends: compares each number with what the log remembers and with what is under way, before anything is proposed.

import type { WriterTable, WrittenPlace } from '../state/writer-table.ts'
import type { AppendNumber, NumberedOutcome } from './append-number.ts'

export type NumberedDone = (outcome: NumberedOutcome) => void

/** A numbered batch that was taken and has no outcome yet. */
export class NumberedAppend {
  readonly number: AppendNumber
  readonly #dones: NumberedDone[]
  readonly #over: (append: NumberedAppend) => void

  constructor(number: AppendNumber, done: NumberedDone, over: (append: NumberedAppend) => void) {
    this.number = number
    this.#dones = [done]
    this.#over = over
  }

  /** The same batch came again: it has the same outcome. */
  follow(done: NumberedDone): void {
    this.#dones.push(done)
  }

  readonly settle = (outcome: NumberedOutcome): void => {
    this.#over(this)
    for (const done of this.#dones) done(outcome)
  }
}

/** 'next': it is to be proposed. */
export type Verdict =
  | 'next'
  | 'outOfOrder'
  | 'fenced'
  | { readonly kind: 'underWay'; readonly append: NumberedAppend }
  | { readonly kind: 'stored'; readonly place: WrittenPlace }

export class NumberedAppends {
  readonly #table: WriterTable
  /** By node, in the order in which they were taken. */
  readonly #underWay = new Map<number, NumberedAppend[]>()
  /** By node: the batch that came before this replica had applied what was committed, and up to where that was. */
  readonly #arrivals = new Map<number, Pick<AppendNumber, 'boot' | 'number'> & { readonly commit: number }>()

  constructor(table: WriterTable) {
    this.#table = table
  }

  judge({ node, boot, number, lowest }: AppendNumber): Verdict {
    const underWay = this.#underWay.get(node) ?? []
    const writer = this.#table.get(node)
    if (boot < Math.max(underWay.at(-1)?.number.boot ?? 0, writer?.boot ?? 0)) return 'fenced'
    let last: number | undefined
    if (writer?.boot === boot) {
      const place = writer.places.find((one) => one.number === number)
      if (place !== undefined) return { kind: 'stored', place }
      last = writer.places.at(-1)?.number
    }
    for (const append of underWay) {
      if (append.number.boot !== boot) continue
      if (append.number.number === number) return { kind: 'underWay', append }
      last = Math.max(last ?? 0, append.number.number)
    }
    const isNext = last === undefined ? number === lowest : number === last + 1 || (number === lowest && number > last)
    return isNext ? 'next' : 'outOfOrder'
  }

  /** Whether the log had entries that this replica has not applied when the batch first came, and has not applied them yet. */
  isEarly({ node, boot, number }: AppendNumber, { commit, applied }: { readonly commit: number; readonly applied: number }): boolean {
    const known = this.#arrivals.get(node)
    const arrival = known?.boot === boot && known.number === number ? known : { boot, number, commit }
    if (applied >= arrival.commit) this.#arrivals.delete(node)
    else this.#arrivals.set(node, arrival)
    return applied < arrival.commit
  }

  begin(number: AppendNumber, done: NumberedDone): NumberedAppend {
    const append = new NumberedAppend(number, done, (settled) => this.#end(settled))
    const underWay = this.#underWay.get(number.node)
    if (underWay === undefined) this.#underWay.set(number.node, [append])
    else underWay.push(append)
    return append
  }

  /** The batch of this very `number` was not proposed after all. From now on none is taken that comes after it, although its outcome is told later. */
  withdraw(number: AppendNumber): void {
    const append = this.#underWay.get(number.node)?.find((other) => other.number === number)
    if (append !== undefined) this.#end(append)
  }

  /** A term begins: what was under way is in the log and known, or will not be. Each is still told its outcome. */
  clear(): void {
    this.#underWay.clear()
  }

  #end(append: NumberedAppend): void {
    const underWay = this.#underWay.get(append.number.node)
    const at = underWay?.indexOf(append) ?? -1
    if (at >= 0) underWay?.splice(at, 1)
  }
}
