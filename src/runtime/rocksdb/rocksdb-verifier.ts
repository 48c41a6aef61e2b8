// SPDX-License-Identifier: Apache-2.0
// Collects corrupt keys during a scrub. Corruption is not fatal here, because no caller depends on the values.
import type { KvVerification } from '#base/port/kv'
import { storeError } from './rocksdb-error.ts'
import type { PairValidator } from './rocksdb-iterator.ts'
import { unsealValue } from './rocksdb-value.ts'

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

  error(operation: string, cause: Error): Error {
    return storeError(this.#directory, operation, cause)
  }

  /** `last` is the final key read, if more may follow. */
  result(last: Buffer | undefined): KvVerification {
    return { bytes: this.#bytes, next: last && after(last), damaged: this.#damaged }
  }

  /** The result when RocksDB could not continue. `from` is the start of the range. */
  cutShort(from: Buffer): KvVerification {
    const at = this.#last === undefined ? from : after(this.#last)
    return { bytes: this.#bytes, next: undefined, damaged: [...this.#damaged, at] }
  }
}

const after = (key: Buffer): Buffer => Buffer.concat([key, Buffer.alloc(1)])
