// SPDX-License-Identifier: Apache-2.0
// The orphans that a recovery point may still list. They wait in this node's store, under keys that no backup carries, because a week of
// them fits in no memory and must outlast restarts.
//
//   'sweep-deferred/' archive 0 number-u64 name -> empty          `number` is the last point that can list the object
import { keyAfter, uint64Bytes } from '#base/binary/bytes'
import { deletionsOf } from '#base/collection/kv-pages'
import { type Kv, LOCAL_PREFIX } from '#base/port/kv'

const NUMBER_BYTES = 8
const EMPTY = Buffer.alloc(0)

export class DeferredOrphans {
  readonly #kv: Kv
  readonly #prefix: Buffer
  /** No row is left before this key. */
  #from: Buffer
  /** The first kept point when the last search found nothing. */
  #searchedFor: number | undefined

  constructor(kv: Kv, archive: string) {
    this.#kv = kv
    this.#prefix = Buffer.concat([LOCAL_PREFIX, Buffer.from(`sweep-deferred/${archive}\0`)])
    this.#from = this.#prefix
  }

  async add(lastPoint: number, names: readonly string[]): Promise<void> {
    const first = this.#keyOf(lastPoint, '')
    await this.#kv.write(
      names.map((name) => ({ key: this.#keyOf(lastPoint, name), value: EMPTY })),
      { sync: false },
    )
    if (first.compare(this.#from) < 0) this.#from = first
    if (lastPoint < (this.#searchedFor ?? 0)) this.#searchedFor = undefined
  }

  /** Passes some objects that no point from `firstPoint` on lists to `handle`, and then forgets them. False if there is none. */
  async takeDue(firstPoint: number, limit: number, handle: (names: readonly string[]) => Promise<void>): Promise<boolean> {
    if (firstPoint === this.#searchedFor) return false
    const rows = await this.#kv.scan({ gte: this.#from, lt: this.#keyOf(firstPoint, ''), limit })
    const last = rows.at(-1)
    if (last === undefined) {
      this.#searchedFor = firstPoint
      return false
    }
    await handle(rows.map(({ key }) => key.toString('utf8', this.#prefix.length + NUMBER_BYTES)))
    await this.#kv.write(deletionsOf(rows), { sync: false })
    this.#from = keyAfter(last.key)
    return true
  }

  #keyOf(point: number, name: string): Buffer {
    return Buffer.concat([this.#prefix, uint64Bytes(point), Buffer.from(name)])
  }
}
