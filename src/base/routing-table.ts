// SPDX-License-Identifier: Apache-2.0
// Maps hashes to groups. Each route owns the hashes with one remainder, and splitting (n, r) into (2n, r) and (2n, r + n) leaves all
// other hashes where they are.
import { assert } from './assert.ts'

export interface Route<Target> {
  readonly modulus: number
  readonly remainder: number
  readonly target: Target
}

export class RoutingTable<Target> {
  /** The target of each remainder of the largest modulus. */
  readonly #slots: readonly Target[]

  /** The table of a cluster that has never split a group: target r of n has the route (n, r). */
  static uniform<Target>(targets: readonly Target[]): RoutingTable<Target> {
    return new RoutingTable(targets.map((target, remainder) => ({ modulus: targets.length, remainder, target })))
  }

  constructor(routes: readonly Route<Target>[]) {
    const length = Math.max(1, ...routes.map(({ modulus }) => modulus))
    assert(
      routes.every(({ modulus }) => length % modulus === 0),
      'every modulus divides the largest',
    )
    this.#slots = Array.from({ length }, (_, slot) => {
      const [owner, other] = routes.filter(({ modulus, remainder }) => slot % modulus === remainder)
      assert(owner !== undefined && other === undefined, 'every hash has exactly one route')
      return owner.target
    })
  }

  /** `hash` is a non-negative integer. */
  route(hash: number): Target {
    return this.#slots[hash % this.#slots.length] as Target
  }
}
