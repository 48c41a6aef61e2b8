// SPDX-License-Identifier: Apache-2.0
// Verifies the checksums of a segment that can be read only once, such as one in a backup. A truncated last frame is not a flaw.
import { crc32c } from '#base/binary/crc32c'
import {
  decodeFrameHeader,
  decodeSegmentHeader,
  FRAME_HEADER_BYTES,
  type FrameHeader,
  RECORD_AT,
  RECORD_BYTES,
  SEGMENT_HEADER_BYTES,
} from '../frame.ts'

/** Yields how many bytes it needs next, and returns at the first flaw. */
type Parser = Generator<number, string, Buffer>

export class SegmentVerifier {
  /** The first flaw, with its offset. */
  flaw: string | undefined
  readonly #parser = parse()
  #needed = this.#parser.next().value as number
  #chunks: Buffer[] = []
  #buffered = 0

  push(chunk: Buffer): void {
    if (this.flaw !== undefined) return
    this.#chunks.push(chunk)
    this.#buffered += chunk.length
    if (this.#buffered < this.#needed) return
    let rest = Buffer.concat(this.#chunks)
    while (this.flaw === undefined && rest.length >= this.#needed) {
      const step = this.#parser.next(rest.subarray(0, this.#needed))
      rest = rest.subarray(this.#needed)
      if (step.done === true) this.flaw = step.value
      else this.#needed = step.value
    }
    this.#chunks = [rest]
    this.#buffered = rest.length
  }
}

function* parse(): Parser {
  const segment = decodeSegmentHeader(yield SEGMENT_HEADER_BYTES)
  if (segment === undefined) return 'the file header is corrupt'
  for (let offset = SEGMENT_HEADER_BYTES, previous = segment.crc; ; ) {
    const header: FrameHeader | undefined = decodeFrameHeader(yield FRAME_HEADER_BYTES)
    if (header?.previous !== previous) return `the frame header at byte ${offset} is corrupt`
    const table = yield header.records * RECORD_BYTES
    if (crc32c(table) !== header.tableCrc) return `the record table of the frame at byte ${offset} is corrupt`
    for (let at = 0; at < table.length; at += RECORD_BYTES) {
      const data = yield table.readUInt32BE(at + RECORD_AT.length)
      if (crc32c(data) !== table.readUInt32BE(at + RECORD_AT.crc))
        return `a record of raft group ${table.readUInt32BE(at + RECORD_AT.group)} in the frame at byte ${offset} is corrupt`
    }
    offset += header.length
    previous = header.crc
  }
}
