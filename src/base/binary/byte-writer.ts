// SPDX-License-Identifier: Apache-2.0
// A growing buffer that writes what `ByteReader` reads. An integer that does not fit its field throws.
import { copyBytes } from './byte-copier.ts'
import { writeUint64 } from './bytes.ts'
import { varintBytes, writeVarint } from './varint.ts'

export class ByteWriter {
  #bytes: Buffer
  #length = 0

  constructor(capacityBytes = 128) {
    this.#bytes = Buffer.allocUnsafe(capacityBytes)
  }

  get length(): number {
    return this.#length
  }

  uint8(value: number): this {
    const at = this.#reserve(1)
    this.#bytes.writeUInt8(value, at)
    return this
  }

  uint16(value: number): this {
    const at = this.#reserve(2)
    this.#bytes.writeUInt16BE(value, at)
    return this
  }

  uint32(value: number): this {
    const at = this.#reserve(4)
    this.#bytes.writeUInt32BE(value, at)
    return this
  }

  uint64(value: number): this {
    const at = this.#reserve(8)
    writeUint64(this.#bytes, value, at)
    return this
  }

  /** Unsigned LEB128. */
  varint(value: number): this {
    const at = this.#reserve(varintBytes(value))
    writeVarint(this.#bytes, value, at)
    return this
  }

  bytes(value: Buffer): this {
    const at = this.#reserve(value.length)
    copyBytes(this.#bytes, at, value, 0, value.length)
    return this
  }

  /** Bytes prefixed with their length as a varint. */
  varBytes(value: Buffer): this {
    return this.varint(value.length).bytes(value)
  }

  utf8(value: string, byteLength = Buffer.byteLength(value)): this {
    const at = this.#reserve(byteLength)
    this.#bytes.write(value, at)
    return this
  }

  /** A view of the bytes written so far. Later writes do not change it. */
  take(): Buffer {
    return this.#bytes.subarray(0, this.#length)
  }

  /** Returns the offset of `count` new bytes. May replace `#bytes`, so call it before reading that field. */
  #reserve(count: number): number {
    const at = this.#length
    this.#length = at + count
    if (this.#length > this.#bytes.length) {
      const grown = Buffer.allocUnsafe(Math.max(this.#length, this.#bytes.length * 2))
      this.#bytes.copy(grown, 0, 0, at)
      this.#bytes = grown
    }
    return at
  }
}
