// SPDX-License-Identifier: Apache-2.0
// A greedy LZ4 encoder for batches of up to 64 KiB. The node itself only decodes LZ4.

/** The magic number, independent blocks of 64 KiB, and the checksum of those two bytes. */
const FRAME_HEADER = [0x04, 0x22, 0x4d, 0x18, 0x60, 0x40, 0x82]
const MATCH_MIN = 4
/** The format ends every block with literals. */
const TAIL_BYTES = 12

const lengthBytes = (length: number): number[] =>
  length < 15 ? [] : [...Array(Math.floor((length - 15) / 255)).fill(255), (length - 15) % 255]

export function encodeLz4(input: Buffer): Buffer {
  const [block, lastSeen] = [[] as number[], new Map<number, number>()]
  let literalsFrom = 0
  const addLiterals = (end: number, extraMatchLength: number): void => {
    const literals = input.subarray(literalsFrom, end)
    block.push((Math.min(literals.length, 15) << 4) | Math.min(extraMatchLength, 15), ...lengthBytes(literals.length), ...literals)
  }
  const limit = input.length - TAIL_BYTES
  for (let at = 0; at + MATCH_MIN < limit; at = Math.max(at + 1, literalsFrom)) {
    const earlier = lastSeen.get(input.readInt32LE(at))
    lastSeen.set(input.readInt32LE(at), at)
    if (earlier === undefined) continue
    let length = MATCH_MIN
    while (at + length < limit && input[earlier + length] === input[at + length]) length++
    addLiterals(at, length - MATCH_MIN)
    block.push((at - earlier) & 0xff, (at - earlier) >> 8, ...lengthBytes(length - MATCH_MIN))
    literalsFrom = at + length
  }
  addLiterals(input.length, 0)
  const frame = Buffer.from([...FRAME_HEADER, 0, 0, 0, 0, ...block, 0, 0, 0, 0])
  frame.writeUInt32LE(block.length, FRAME_HEADER.length)
  return frame
}
