// SPDX-License-Identifier: Apache-2.0
// Copies payloads, one after the other, mostly between the same two buffers: from a chunk of a socket into a batch, and from a batch into the output of a connection.
// `Buffer.copy` makes an array for each call, which costs as much as copying 200 bytes. Views copy four bytes a step and make nothing, once they are there.

/** Up to this size, copying byte by byte beats `Buffer.copy`. */
const BY_BYTE_MAX = 48
/** Up to this size, views beat `Buffer.copy`. */
export const BY_VIEW_MAX = 160
/** Copies between the same two buffers before views are made of them: lone messages, each from another socket, would not repay them. */
const COPIES_BEFORE_VIEWS = 6

const EMPTY: Buffer = Buffer.alloc(0)

export class ByteCopier {
  #source = EMPTY
  #target = EMPTY
  #copies = 0
  #views: { readonly source: DataView; readonly target: DataView } | undefined

  /** As `copyBytes`. Keeps both buffers alive until the next call, or until `forget`. */
  copy(target: Buffer, to: number, source: Buffer, start: number, end: number): number {
    const size = end - start
    if (size > BY_VIEW_MAX) return copyBytes(target, to, source, start, end)
    if (source !== this.#source || target !== this.#target) this.#begin(source, target)
    if (this.#views === undefined) {
      if (this.#copies++ < COPIES_BEFORE_VIEWS) return copyBytes(target, to, source, start, end)
      this.#views = { source: viewOf(source), target: viewOf(target) }
    }
    return copyByViews(this.#views.target, to, this.#views.source, start, end)
  }

  forget(): void {
    this.#begin(EMPTY, EMPTY)
  }

  #begin(source: Buffer, target: Buffer): void {
    this.#source = source
    this.#target = target
    this.#copies = 0
    this.#views = undefined
  }
}

/** Copies `source[start, end)` to `target` at `to`, where there is room; the two do not overlap. Returns the place after the copy. */
export function copyBytes(target: Buffer, to: number, source: Buffer, start: number, end: number): number {
  const size = end - start
  if (size > BY_BYTE_MAX) source.copy(target, to, start, end)
  else for (let at = 0; at < size; at++) target[to + at] = source[start + at] as number
  return to + size
}

/** As `copyBytes`, for a caller that has the views, and up to BY_VIEW_MAX bytes. */
export function copyByViews(target: DataView, to: number, source: DataView, start: number, end: number): number {
  const size = end - start
  let at = 0
  for (; at + 4 <= size; at += 4) target.setInt32(to + at, source.getInt32(start + at, true), true)
  for (; at < size; at++) target.setUint8(to + at, source.getUint8(start + at))
  return to + size
}

export const viewOf = (bytes: Buffer): DataView => new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
