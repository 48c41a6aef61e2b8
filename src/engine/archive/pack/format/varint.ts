// SPDX-License-Identifier: Apache-2.0
// Sequences of numbers of variable length (base/binary/varint.ts) and of bytes.

import { assert } from '#base/assert'
import { copyBytes } from '#base/binary/byte-copier'
import { varintBytes, writeVarint } from '#base/binary/varint'

/** A difference as a number that is not negative: 0, -1, 1, -2 become 0, 1, 2, 3. */
export const zigzag = (value: number): number => (value < 0 ? -2 * value - 1 : 2 * value)
export const unzigzag = (value: number): number => (value % 2 === 1 ? -(value + 1) / 2 : value / 2)

export class VarintWriter {
  #bytes = Buffer.allocUnsafe(256)
  #at = 0

  get written(): Buffer {
    return this.#bytes.subarray(0, this.#at)
  }

  number(value: number): void {
    this.#makeRoom(varintBytes(value))
    this.#at = writeVarint(this.#bytes, value, this.#at)
  }

  uint32(value: number): void {
    this.#makeRoom(4)
    this.#at = this.#bytes.writeUInt32BE(value, this.#at)
  }

  /** Their length, then the bytes. */
  bytes(source: Buffer, start = 0, end = source.length): void {
    this.number(end - start)
    this.#makeRoom(end - start)
    this.#at = copyBytes(this.#bytes, this.#at, source, start, end)
  }

  /** Its length in bytes, then UTF-8. */
  text(text: string): void {
    this.bytes(Buffer.from(text))
  }

  #makeRoom(length: number): void {
    if (this.#at + length <= this.#bytes.length) return
    const larger = Buffer.allocUnsafe(2 * (this.#at + length))
    this.#bytes.copy(larger, 0, 0, this.#at)
    this.#bytes = larger
  }
}

/** For bytes that a checksum has vouched for. */
export class VarintReader {
  readonly #bytes: Buffer
  at = 0

  constructor(bytes: Buffer) {
    this.#bytes = bytes
  }

  get isAtEnd(): boolean {
    return this.at >= this.#bytes.length
  }

  number(): number {
    let value = 0
    for (let factor = 1; ; factor *= 0x80) {
      const byte = this.#bytes[this.at++]
      assert(byte !== undefined, 'a number ends within its piece')
      value += (byte & 0x7f) * factor
      if (byte < 0x80) return value
    }
  }

  uint32(): number {
    this.at += 4
    return this.#bytes.readUInt32BE(this.at - 4)
  }

  bytes(): Buffer {
    const length = this.number()
    this.at += length
    return this.#bytes.subarray(this.at - length, this.at)
  }

  text(): string {
    return this.bytes().toString()
  }
}
