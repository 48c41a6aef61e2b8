// SPDX-License-Identifier: Apache-2.0
// The outputs of one origin that a log knows to be stored: all before a floor, and a list of later ones. The list holds only what the
// writer had in flight, because its next write raises the floor.
//
//   set := floor u48 | (position u48 | index u16)*
import type { OriginMark } from '#contract/record/origin-mark'

const FLOOR_BYTES = 6
const ITEM_BYTES = 8

export class MarkSet {
  #floor = 0
  /** Pairs of position and index, ascending. */
  readonly #items: number[] = []

  /** Undefined for malformed bytes. */
  static decode(bytes: Buffer): MarkSet | undefined {
    if (bytes.length < FLOOR_BYTES || (bytes.length - FLOOR_BYTES) % ITEM_BYTES !== 0) return undefined
    const set = new MarkSet()
    set.#floor = bytes.readUIntBE(0, 6)
    for (let at = FLOOR_BYTES; at < bytes.length; at += ITEM_BYTES) set.#insert(bytes.readUIntBE(at, 6), bytes.readUInt16BE(at + 6))
    return set
  }

  /** The set has no mark from this position on. */
  get end(): number {
    return Math.max(this.#floor, (this.#items.at(-2) ?? -1) + 1)
  }

  has({ position, index }: Pick<OriginMark, 'position' | 'index'>): boolean {
    return position < this.#floor || this.#isAt(this.#lowerBound(position, index), position, index)
  }

  add({ floor, position, index }: OriginMark): void {
    this.#raiseFloor(floor)
    this.#insert(position, index)
  }

  merge(other: MarkSet): void {
    const items = other.#items
    this.#raiseFloor(other.#floor)
    for (let at = 0; at < items.length; at += 2) this.#insert(items[at] as number, items[at + 1] as number)
  }

  encode(): Buffer {
    const items = this.#items
    const bytes = Buffer.allocUnsafe(FLOOR_BYTES + (items.length / 2) * ITEM_BYTES)
    bytes.writeUIntBE(this.#floor, 0, 6)
    for (let at = 0, offset = FLOOR_BYTES; at < items.length; at += 2, offset += ITEM_BYTES) {
      bytes.writeUIntBE(items[at] as number, offset, 6)
      bytes.writeUInt16BE(items[at + 1] as number, offset + 6)
    }
    return bytes
  }

  #raiseFloor(floor: number): void {
    if (floor <= this.#floor) return
    this.#floor = floor
    this.#items.splice(0, this.#lowerBound(floor, 0))
  }

  #insert(position: number, index: number): void {
    if (position < this.#floor) return
    const at = this.#lowerBound(position, index)
    if (at === this.#items.length) this.#items.push(position, index)
    else if (!this.#isAt(at, position, index)) this.#items.splice(at, 0, position, index)
  }

  #isAt(at: number, position: number, index: number): boolean {
    return this.#items[at] === position && this.#items[at + 1] === index
  }

  /** The offset in `#items` of the first pair that is not smaller. */
  #lowerBound(position: number, index: number): number {
    const items = this.#items
    let [low, high] = [0, items.length / 2]
    while (low < high) {
      const middle = (low + high) >>> 1
      const difference = (items[2 * middle] as number) - position || (items[2 * middle + 1] as number) - index
      if (difference < 0) low = middle + 1
      else high = middle
    }
    return 2 * low
  }
}

/** Mark sets by publisher and origin. */
export class MarkSets {
  readonly byPublisher = new Map<number, Map<number, MarkSet>>()

  has(publisher: number, mark: OriginMark): boolean {
    return this.byPublisher.get(publisher)?.get(mark.origin)?.has(mark) === true
  }

  /** Creates a missing set. */
  of(publisher: number, origin: number): MarkSet {
    const sets = this.byPublisher.get(publisher) ?? new Map<number, MarkSet>()
    const set = sets.get(origin) ?? new MarkSet()
    this.byPublisher.set(publisher, sets.set(origin, set))
    return set
  }
}
