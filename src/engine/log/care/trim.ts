// SPDX-License-Identifier: Apache-2.0
// The position before which all replicas have given up the records of a log. It may lie anywhere, also inside a packed record, whereas the start of a replica lies between two
// chunks: readers are kept from what is before it at once, and retention removes the chunks that end before it (D-813).
import { uint64Bytes } from '#base/binary/bytes'
import type { KvOperation } from '#base/port/kv'
import type { Position } from '#contract/client/engine-client'
import type { LogKeys } from '../store/key-layout.ts'

export class Trim {
  /** Past the end of a replica that was given a snapshot and still applies the entries after it. */
  position: Position = 0

  /** Never moves back, so that an entry which is applied again, or to a newer value, changes nothing. `keys`: undefined for a replica that stores nothing. */
  raise(position: Position, keys: LogKeys | undefined, operations: KvOperation[]): void {
    if (position <= this.position) return
    this.position = position
    if (keys !== undefined) operations.push({ key: keys.trim, value: uint64Bytes(position) })
  }
}
