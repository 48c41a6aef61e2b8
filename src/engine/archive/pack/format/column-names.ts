// SPDX-License-Identifier: Apache-2.0
// The names of the topics of a column. `pack-directory.ts` has the grammar.
import { copyBytes, viewOf } from '#base/binary/byte-copier'
import { ByteWriter } from '#base/binary/byte-writer'
import { STEP_ITEMS, type Steps } from '../steps.ts'
import { type Decoded, PIECE_BYTES, pieceReader } from './piece-codec.ts'

/** Memory overhead per name. */
const NAME_BYTES = 32
/** Size of a name's length prefix in a batch. */
const LENGTH_BYTES = 2

export class ColumnNames implements Decoded {
  /** All names in batch encoding, each prefixed with its length. */
  readonly bytes: Buffer
  readonly view: DataView
  /** Offset of each name in `bytes`, followed by the end offset. */
  readonly starts: Uint32Array
  /** Scratch space for each name's index in the batch being assembled. Not preserved between steps. */
  readonly batchIndexes: Uint16Array
  readonly weightBytes: number
  /** Decoded lazily, because a page uses few of a pack's topics. */
  readonly #topics: (string | undefined)[]

  constructor(bytes: Buffer, starts: Uint32Array) {
    const count = starts.length - 1
    this.bytes = bytes
    this.view = viewOf(bytes)
    this.starts = starts
    this.batchIndexes = new Uint16Array(count)
    this.weightBytes = PIECE_BYTES + 2 * bytes.length + NAME_BYTES * count
    this.#topics = new Array(count)
  }

  topic(index: number): string {
    this.#topics[index] ??= this.bytes.toString('utf8', (this.starts[index] as number) + LENGTH_BYTES, this.starts[index + 1])
    return this.#topics[index]
  }

  /** Encoded size of the name in a batch. */
  bytesOf(index: number): number {
    return (this.starts[index + 1] as number) - (this.starts[index] as number)
  }
}

export function* encodeNames(topics: readonly string[]): Steps<Buffer> {
  const out = new ByteWriter()
  let before = Buffer.alloc(0)
  for (let index = 0; index < topics.length; index++) {
    const name = Buffer.from(topics[index] as string)
    let shared = 0
    while (shared < before.length && before[shared] === name[shared]) shared++
    out.varint(shared)
    out.varBytes(name.subarray(shared))
    before = name
    if (index % STEP_ITEMS === 0) yield
  }
  return out.take()
}

export function* decodeNames(piece: Buffer): Steps<ColumnNames> {
  let from = pieceReader(piece)
  let [count, size] = [0, 0]
  for (; from.remaining > 0; count++) {
    const shared = from.varint()
    const rest = from.varint()
    from.skip(rest)
    size += LENGTH_BYTES + shared + rest
  }
  const bytes = Buffer.allocUnsafeSlow(size)
  const starts = new Uint32Array(count + 1)
  from = pieceReader(piece)
  for (let index = 0, before = 0; index < count; index++) {
    const shared = from.varint()
    const rest = from.varint()
    const at = bytes.writeUInt16BE(shared + rest, starts[index] as number)
    copyBytes(bytes, at, bytes, before, before + shared)
    starts[index + 1] = copyBytes(bytes, at + shared, piece, from.skip(rest), from.offset)
    before = at
    if ((index + 1) % (4 * STEP_ITEMS) === 0) yield
  }
  return new ColumnNames(bytes, starts)
}
