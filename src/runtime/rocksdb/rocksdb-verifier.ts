// SPDX-License-Identifier: Apache-2.0
// Collects corrupt keys during a scrub. Corruption is not fatal here, because no caller depends on the values.
import { keyAfter } from '#base/binary/bytes'
import type { KvVerification } from '#base/port/kv'
import { storeCorrupt, storeError } from './rocksdb-error.ts'
import type { PairValidator } from './rocksdb-iterator.ts'
import { unsealValue } from './rocksdb-value.ts'
import type { TableFlaw } from './table/table-file.ts'

export class PairVerifier implements PairValidator {
  readonly #directory: string
  readonly #damaged: Buffer[] = []
  #bytes = 0
  #last: Buffer | undefined

  constructor(directory: string) {
    this.#directory = directory
  }

  unseal(key: Buffer, stored: Buffer): Buffer {
    this.#bytes += key.length + stored.length
    this.#last = key
    if (unsealValue(key, stored) === undefined) this.#damaged.push(Buffer.from(key))
    return stored
  }

  error(cause: Error | TableFlaw): Error {
    return cause instanceof Error ? storeError(this.#directory, 'read', cause) : storeCorrupt(this.#directory, cause.text)
  }

  /** `last` is the final key read, if more may follow. */
  result(last: Buffer | undefined): KvVerification {
    return { bytes: this.#bytes, next: last && keyAfter(last), damaged: this.#damaged }
  }

  /** The result when RocksDB could not continue. `from` is the start of the range. */
  cutShort(from: Buffer): KvVerification {
    const at = this.#last === undefined ? from : keyAfter(this.#last)
    return { bytes: this.#bytes, next: undefined, damaged: [...this.#damaged, at] }
  }
}
