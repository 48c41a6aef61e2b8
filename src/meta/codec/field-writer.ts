// SPDX-License-Identifier: Apache-2.0
// Encodes a metadata value: a format version byte, then untagged fields. Strings and blobs have a u32 length prefix.
import { ByteWriter } from '#base/binary/byte-writer'

export class FieldWriter extends ByteWriter {
  constructor(version: number, capacityBytes?: number) {
    super(capacityBytes)
    this.uint8(version)
  }

  flag(value: boolean): this {
    return this.uint8(value ? 1 : 0)
  }

  text(value: string): this {
    const length = Buffer.byteLength(value)
    return this.uint32(length).utf8(value, length)
  }

  blob(value: Buffer): this {
    return this.uint32(value.length).bytes(value)
  }

  optionalBlob(value: Buffer | undefined): this {
    return value === undefined ? this.flag(false) : this.flag(true).blob(value)
  }
}
