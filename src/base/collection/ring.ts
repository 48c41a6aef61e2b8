// SPDX-License-Identifier: Apache-2.0
// A growable ring buffer. With a periodically sliced array, the abandoned arrays would keep their batches alive until a full
// collection and promote them to V8's old generation (D-156).

/** Capacities are powers of two. */
const CAPACITY_MIN = 4
/** A larger array is halved when less than a quarter of it is used. */
const CAPACITY_KEPT_MAX = 1024

export class Ring<T> {
  #slots: (T | undefined)[] = []
  #head = 0
  #size = 0

  get size(): number {
    return this.#size
  }

  /** Index 0 is the oldest item. Undefined if out of range. */
  at(index: number): T | undefined {
    return index >= 0 && index < this.#size ? this.#slots[this.#slotOf(index)] : undefined
  }

  /** The index must be within bounds. */
  set(index: number, item: T): void {
    this.#slots[this.#slotOf(index)] = item
  }

  push(item: T): void {
    if (this.#size === this.#slots.length) this.#resize(Math.max(CAPACITY_MIN, 2 * this.#size))
    this.#slots[this.#slotOf(this.#size++)] = item
  }

  /** Takes the newest. */
  pop(): T | undefined {
    return this.#size === 0 ? undefined : this.#take(this.#slotOf(this.#size - 1))
  }

  /** Takes the oldest. */
  shift(): T | undefined {
    if (this.#size === 0) return undefined
    const slot = this.#head
    this.#head = this.#slotOf(1)
    return this.#take(slot)
  }

  /** The range [from, to) must be within bounds. */
  slice(from: number, to: number): T[] {
    const items: T[] = []
    for (let index = from; index < to; index++) items.push(this.#slots[this.#slotOf(index)] as T)
    return items
  }

  clear(): void {
    this.#slots = []
    this.#head = this.#size = 0
  }

  #slotOf(index: number): number {
    return (this.#head + index) & (this.#slots.length - 1)
  }

  #take(slot: number): T | undefined {
    const item = this.#slots[slot]
    this.#slots[slot] = undefined
    this.#size--
    const capacity = this.#slots.length
    if (capacity > CAPACITY_KEPT_MAX && this.#size < capacity / 4) this.#resize(capacity / 2)
    return item
  }

  #resize(capacity: number): void {
    const slots = new Array<T | undefined>(capacity).fill(undefined)
    for (let index = 0; index < this.#size; index++) slots[index] = this.#slots[this.#slotOf(index)]
    this.#slots = slots
    this.#head = 0
  }
}
