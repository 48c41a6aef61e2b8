// SPDX-License-Identifier: Apache-2.0
// Maintains what depends on the heads of retained messages that one command moves: bodies, the expiry index and `default`'s totals.

import { uint64Bytes } from '#base/binary/bytes'
import { DEFAULT_TENANT } from '#contract/record/tenant'
import { decodeCount, encodeCount } from '../../codec/count-codec.ts'
import { type GroupKeys, TABLE, tenantOfRow } from '../../codec/key.ts'
import { bodyKeyOf, rowIn } from '../../codec/movable-rows.ts'
import { decodeHead } from '../../codec/retained-codec.ts'
import { DUE } from '../retained.ts'
import type { StateView } from '../state-machine.ts'

export class MovedRetained {
  readonly #keys: GroupKeys
  readonly #view: StateView
  #count = 0
  #bytes = 0

  constructor(keys: GroupKeys, view: StateView) {
    this.#keys = keys
    this.#view = view
  }

  arrived(row: Buffer, head: Buffer, body: Buffer | undefined): void {
    const due = this.#account(row, head, 1)
    if (due !== undefined) this.#view.put(due, DUE)
    if (body !== undefined) this.#view.put(bodyKeyOf(this.#keys, row), body)
  }

  left(row: Buffer, head: Buffer): void {
    const due = this.#account(row, head, -1)
    if (due !== undefined) this.#view.delete(due)
    this.#view.delete(bodyKeyOf(this.#keys, row))
  }

  storeTotals(): void {
    this.#add(this.#keys.retainedCount, this.#count)
    this.#add(this.#keys.retainedBytes, this.#bytes)
  }

  /** Returns the key of the head's entry in the expiry index, if it has one. */
  #account(row: Buffer, head: Buffer, sign: 1 | -1): Buffer | undefined {
    const { removed, sizeBytes, dueMs } = decodeHead(head)
    if (tenantOfRow(this.#keys.ofRow(row)) === DEFAULT_TENANT) {
      if (!removed) this.#count += sign
      this.#bytes += sign * sizeBytes
    }
    return dueMs === 0 ? undefined : this.#keys.ofRow(rowIn(TABLE.retainedDue, Buffer.concat([uint64Bytes(dueMs), row.subarray(1)])))
  }

  /** Never below zero: stores written before bytes were counted begin at zero. */
  #add(total: Buffer, delta: number): void {
    if (delta !== 0) this.#view.put(total, encodeCount(Math.max(0, decodeCount(this.#view.get(total)) + delta)))
  }
}
