// SPDX-License-Identifier: Apache-2.0
// The ordering keys of a queue of single messages. Only the first unsettled message of a key can be leased (D-1521).
//
// A key's next few messages wait as rows. Beyond those the key is *parked*: its further messages stay in the log, and one row records
// the stretch that has them. The queue moves on to other keys, and rescans that stretch when the key has no rows left (D-1643).
import type { Position } from '#contract/client/engine-client'
import type { Change, ChangeOf } from '../../../log/state/queue-changes.ts'

export type Parking = ChangeOf<'rangeParking'>

/** A key may take this fraction of the free rows, so that blocked keys leave some for the others. */
const SHARE = 1 / 64

export class OrderingKeys {
  /** The rows that follow another of their key. */
  waiting = 0
  readonly #parked = new Map<number, Parking>()
  /** The parked keys without rows. */
  readonly #starved = new Map<number, Parking>()
  /** The ascending positions of each key's rows. Never empty. */
  readonly #positions = new Map<number, Position[]>()
  /** By key, the parkings to save. */
  readonly #dirty = new Map<number, Parking>()

  get parked(): ReadonlyMap<number, Parking> {
    return this.#parked
  }

  get starvedCount(): number {
    return this.#starved.size
  }

  /** Where the next rescan starts; Infinity if none is needed. The lowest position lets one rescan serve the most keys. */
  get rescanFrom(): Position {
    let lowest = Number.POSITIVE_INFINITY
    for (const { from } of this.#starved.values()) lowest = Math.min(lowest, from)
    return lowest
  }

  firstOf(key: number | undefined): Position | undefined {
    return key === undefined ? undefined : this.#positions.get(key)?.[0]
  }

  /** Whether the key may have another row, if all keys together have at most `waitingMax` waiting ones. */
  hasRoom(key: number, waitingMax: number): boolean {
    const rows = this.#positions.get(key)?.length ?? 0
    return rows === 0 || rows - 1 < (waitingMax - this.waiting) * SHARE
  }

  add(key: number, position: Position): void {
    const positions = this.#positions.get(key)
    if (positions === undefined) this.#positions.set(key, [position])
    else {
      positions.push(position)
      this.waiting++
    }
    this.#starved.delete(key)
  }

  remove(key: number, position: Position): void {
    const positions = this.#positions.get(key) ?? []
    if (positions.length > 1) {
      positions.splice(positions.indexOf(position), 1)
      this.waiting--
    } else {
      this.#positions.delete(key)
      this.#updateStarved(key)
    }
  }

  /** Call after the key's rows were added. */
  restore(parking: Parking): void {
    if (parking.from < parking.to) this.#parked.set(parking.key, parking)
    else this.#parked.delete(parking.key)
    this.#updateStarved(parking.key)
  }

  /** An empty stretch ends the parking. */
  park(parking: Parking): void {
    this.restore(parking)
    this.#dirty.set(parking.key, parking)
  }

  save(changes: Change[]): void {
    for (const parking of this.#dirty.values()) changes.push(parking)
    this.#dirty.clear()
  }

  #updateStarved(key: number): void {
    const parking = this.#positions.has(key) ? undefined : this.#parked.get(key)
    if (parking === undefined) this.#starved.delete(key)
    else this.#starved.set(key, parking)
  }
}
