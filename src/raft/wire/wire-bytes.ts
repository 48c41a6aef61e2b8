// SPDX-License-Identifier: Apache-2.0
// Two-pass encoding of peer messages: the same code first writes to a counter, then to a buffer of exactly that size.
//
// uint := LEB128, seven bits a byte, the lowest first, at most 2^53 - 1 | bytes := length uint, then as many | list := count uint, then as many

import { copiedCountOf, GatherWriter } from '#base/binary/gathered'
import { varintBytes, writeVarint } from '#base/binary/varint'

export interface WireSink {
  uint8(value: number): void
  uint32(value: number): void
  varint(value: number): void
  varBytes(value: Buffer): void
}

export class WireCounter implements WireSink {
  /** Excludes large values, which are not copied. */
  size = 0

  uint8(): void {
    this.size += 1
  }

  uint32(): void {
    this.size += 4
  }

  varint(value: number): void {
    this.size += varintBytes(value)
  }

  varBytes(value: Buffer): void {
    this.varint(value.length)
    this.size += copiedCountOf(value)
  }
}

export class WireWriter extends GatherWriter implements WireSink {
  uint8(value: number): void {
    this.at = this.small.writeUInt8(value, this.at)
  }

  uint32(value: number): void {
    this.at = this.small.writeUInt32BE(value, this.at)
  }

  varint(value: number): void {
    this.at = writeVarint(this.small, value, this.at)
  }

  varBytes(value: Buffer): void {
    this.varint(value.length)
    this.add(value)
  }
}
