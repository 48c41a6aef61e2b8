// SPDX-License-Identifier: Apache-2.0
// The names of the topics of a column. `pack-directory.ts` has the grammar.
import { copyBytes, viewOf } from '#base/binary/byte-copier'
import { ByteWriter } from '#base/binary/byte-writer'
import { STEP_ITEMS, type Steps } from '../steps.ts'
import { type Decoded, PIECE_BYTES, pieceReader } from './piece-codec.ts'

/** What a name takes in the tables and as a string, beside its characters. */
const NAME_BYTES = 32
/** The length before a name in a batch. */
const LENGTH_BYTES = 2

export class ColumnNames implements Decoded {
  /** All names as a batch has them: each after its length. */
  readonly bytes: Buffer
  readonly view: DataView
  /** Where each begins in `bytes`, and after them where the last one ends. */
  readonly starts: Uint32Array
  /** For each name, room for its index in the batch that is being put together. Holds nothing of value from one step to the next. */
  readonly batchIndexes: Uint16Array
  readonly weightBytes: number
  /** Made when they are first needed: a page has few of the topics of a pack. */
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

  /** What the name takes in a batch. */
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
