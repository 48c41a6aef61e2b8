// SPDX-License-Identifier: Apache-2.0
// A read that survives a link which keeps breaking. The first attempt asks for everything at once. Later attempts ask for one small
// piece at a time, and keep the pieces that have arrived.
import type { ByteRange } from '#contract/client/pack-store'
import { type Backend, bytesOf, type Transfer } from './backend.ts'

const PIECE_BYTES = 256 * 1024

export class ResumableRead {
  /** The bytes that no attempt has to read again. */
  keptBytes = 0
  readonly #name: string
  readonly #ranges: readonly (ByteRange & { readonly pieces: Buffer[] })[]
  #attempts = 0

  constructor(name: string, ranges: readonly ByteRange[]) {
    this.#name = name
    this.#ranges = ranges.map(({ offset, length }) => ({ offset, length, pieces: [] }))
  }

  /** Like `Backend.read`. Calls must not overlap. */
  async attempt(backend: Backend, transfer: Transfer): Promise<readonly Buffer[] | undefined> {
    if (this.#attempts++ === 0 || bytesOf(this.#ranges) <= PIECE_BYTES) return await backend.read(this.#name, this.#ranges, transfer)
    for (const { offset, length, pieces } of this.#ranges)
      for (let from = pieces.length * PIECE_BYTES; from < length; from += PIECE_BYTES) {
        const range = { offset: offset + from, length: Math.min(PIECE_BYTES, length - from) }
        const piece = (await backend.read(this.#name, [range], transfer))?.[0]
        if (piece === undefined) return undefined
        pieces.push(piece)
        this.keptBytes += piece.length
      }
    return this.#ranges.map(({ pieces }) => Buffer.concat(pieces))
  }
}
