// SPDX-License-Identifier: Apache-2.0
// Folds a long input into a few hundred bytes with the same CRC-32C, using only 16-byte XORs (D-836).
//
// The polynomial of CRC-32C divides y^209 + y^144 + y^54 + y^39 + y^14 + 1, for y = x and so for y = x^32. Adding a multiple of it to a message does not change
// the CRC. So the first word of a message may be dropped if it is XORed into the words 65, 155, 170, 195 and 209 places after it, and then the next, until
// 209 words are left. JavaScript has no vector instructions, so this one loop is WebAssembly. It is assembled here: there is no binary and no further compiler.

/** Byte distances from a word to the words it is XORed into. */
const DISTANCES: readonly number[] = [65, 155, 170, 195, 209].map((words) => 4 * words)
const REACH = 4 * 209
const STEP = 16

/** Below this size, the table-driven loop is faster. */
export const FOLDED_BYTES_MIN = 2048
/** Limit per call, so that the copied input stays in the CPU cache. */
export const FOLDED_BYTES_MAX = 48 * 1024

// Layout of the 64 KiB page: leading zeros | body, which is folded away | zeros | … | remainder.
const BODY_AT = 1024
export const REST_AT = 60 * 1024

/** `fold(at, before, end)`: XORs into each step of [at, end) the steps that lie DISTANCES before `before + REACH`, which advances with it. */
type Fold = (at: number, before: number, end: number) => void

declare const WebAssembly: {
  readonly Module: new (code: Uint8Array) => object
  readonly Instance: new (
    module: object,
  ) => { readonly exports: { readonly fold: Fold; readonly memory: { readonly buffer: ArrayBuffer } } }
}

export class CrcFolder {
  /** A Buffer, like every other input of the table loop, which keeps that loop monomorphic. */
  readonly memory: Buffer
  readonly #fold: Fold

  /** Undefined where WebAssembly is turned off, has no vector instructions, or gets no address space. */
  static open(): CrcFolder | undefined {
    try {
      return new CrcFolder()
    } catch {
      return undefined
    }
  }

  private constructor() {
    const { fold, memory } = new WebAssembly.Instance(new WebAssembly.Module(assemble())).exports
    this.#fold = fold
    this.memory = Buffer.from(memory.buffer)
  }

  /**
   * Writes a remainder to `memory` from REST_AT to the returned offset. Its CRC from a zero register equals the CRC of `bytes` from
   * `register`. `bytes.length` must be within FOLDED_BYTES_MIN and FOLDED_BYTES_MAX.
   */
  shorten(bytes: Uint8Array, register: number): number {
    const { memory } = this
    const bodyEnd = BODY_AT + STEP * Math.floor((bytes.length - REACH) / STEP)
    const end = BODY_AT + bytes.length
    const restEnd = REST_AT + end - bodyEnd
    memory.set(bytes, BODY_AT)
    memory.writeInt32LE(memory.readInt32LE(BODY_AT) ^ register, BODY_AT)
    // Move the remainder away, so that only the body is XORed into it.
    memory.copyWithin(REST_AT, bodyEnd, end).fill(0, bodyEnd, end)
    this.#fold(BODY_AT, BODY_AT - REACH, bodyEnd)
    this.#fold(REST_AT, bodyEnd - REACH, restEnd)
    return restEnd
  }
}

/** A module that exports `fold` and `memory`, in the binary format of the WebAssembly specification, chapter 5. */
function assemble(): Uint8Array {
  const leb128 = (value: number): number[] => (value < 0x80 ? [value] : [(value & 0x7f) | 0x80, ...leb128(value >>> 7)])
  const sized = (bytes: readonly number[]): number[] => [...leb128(bytes.length), ...bytes]
  const section = (id: number, ...entries: readonly number[][]): number[] => [id, ...sized([entries.length, ...entries.flat()])]
  const name = (text: string): number[] => sized([...text].map((letter) => letter.charCodeAt(0)))

  const [at, before, end] = [0, 1, 2]
  const get = (local: number): number[] => [0x20, local]
  const load = (local: number, offset: number): number[] => [...get(local), 0xfd, 0x00, 0, ...leb128(offset)] // v128.load
  const xor = [0xfd, 0x51] // v128.xor
  const store = [0xfd, 0x0b, 0, 0] // v128.store
  const advance = (local: number): number[] => [...get(local), 0x41, STEP, 0x6a, 0x21, local] // i32.const, i32.add, local.set
  const loop = (...body: readonly number[][]): number[] => [0x03, 0x40, ...body.flat(), 0x0b]
  const repeatIfBelow = [0x49, 0x0d, 0] // i32.lt_u, br_if
  const code = loop(
    get(at),
    load(at, 0),
    ...DISTANCES.map((distance) => [...load(before, REACH - distance), ...xor]),
    store,
    advance(before),
    advance(at),
    get(at),
    get(end),
    repeatIfBelow,
  )

  const i32 = 0x7f
  return Uint8Array.from([
    ...[0x00, 0x61, 0x73, 0x6d, 1, 0, 0, 0], // magic and version
    ...section(1, [0x60, ...sized([i32, i32, i32]), ...sized([])]), // types: three integers, no result
    ...section(3, [0]), // functions: one of that type
    ...section(5, [0x01, 1, 1]), // memories: at least and at most one page
    ...section(7, [...name('fold'), 0x00, 0], [...name('memory'), 0x02, 0]), // exports
    ...section(10, sized([0, ...code, 0x0b])), // code, without further locals
  ])
}
