// SPDX-License-Identifier: Apache-2.0
// Decodes a metadata value written by `FieldWriter`. Malformed input throws dataDamaged.
import { ByteReader } from '#base/binary/byte-reader'
import { PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'

export class FieldReader extends ByteReader {
  /** `what` names the value in errors. Throws dataVersion for any other format version: unknown data is never guessed at or skipped. */
  constructor(bytes: Buffer, version: number, what: string) {
    super(bytes, (reason) => new PlatformError(ERROR_CODES.dataDamaged, `${what} ${reason}; restore the data directory from a copy`))
    const found = this.uint8()
    if (found !== version) {
      const message = `${what} has format version ${found}, this program reads ${version}; run a newer one`
      throw new PlatformError(ERROR_CODES.dataVersion, message, { detail: { found, expected: version } })
    }
  }

  flag(): boolean {
    return this.uint8() !== 0
  }

  text(): string {
    return this.utf8(this.uint32())
  }

  blob(): Buffer {
    return this.bytes(this.uint32())
  }

  optionalBlob(): Buffer | undefined {
    return this.flag() ? this.blob() : undefined
  }
}
