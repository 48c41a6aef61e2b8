// SPDX-License-Identifier: Apache-2.0
// Fast copies of small ranges, such as topics and payloads, that recur between the same two buffers. `Buffer.copy` allocates a typed
// array per call, and a DataView moves eight bytes for the cost of one Buffer access.

/** Up to this size, copying byte by byte beats `Buffer.copy`, whose code is rarely in the CPU cache. */
const BY_BYTE_MAX = 96
/** Up to this size, views beat `Buffer.copy`. */
export const BY_VIEW_MAX = 288
/** A view only pays off for a buffer that is used repeatedly. */
const USES_BEFORE_VIEW = 6

const EMPTY: Buffer = Buffer.alloc(0)

/** Caches a DataView of the most recently used buffer, which keeps that buffer alive. */
export class CachedView {
  #bytes = EMPTY
  #uses = 0
  #view: DataView | undefined

  /** Undefined for the first uses of a buffer. */
  of(bytes: Buffer): DataView | undefined {
    return (bytes === this.#bytes && this.#view) || this.#count(bytes)
  }

  #count(bytes: Buffer): DataView | undefined {
    if (bytes !== this.#bytes) {
      this.#bytes = bytes
      this.#uses = 0
      this.#view = undefined
    }
    if (this.#view === undefined && this.#uses++ === USES_BEFORE_VIEW) this.#view = viewOf(bytes)
    return this.#view
  }

  forget(): void {
    this.of(EMPTY)
  }
}

export class ByteCopier {
  readonly #source = new CachedView()
  readonly #target = new CachedView()

  /** As `copyBytes`. Keeps both buffers alive until the next call. */
  copy(target: Buffer, to: number, source: Buffer, start: number, end: number): number {
    if (end - start > BY_VIEW_MAX) return copyBytes(target, to, source, start, end)
    const sourceView = this.#source.of(source)
    const targetView = sourceView && this.#target.of(target)
    if (sourceView === undefined || targetView === undefined) return copyBytes(target, to, source, start, end)
    return copyByViews(targetView, to, sourceView, start, end)
  }
}

/** Copies `source[start, end)` to `target` at `to` and returns the end offset. The range must fit and must not overlap. */
export function copyBytes(target: Buffer, to: number, source: Buffer, start: number, end: number): number {
  const size = end - start
  if (size > BY_BYTE_MAX) source.copy(target, to, start, end)
  else for (let at = 0; at < size; at++) target[to + at] = source[start + at] as number
  return to + size
}

/** As `copyBytes`, for a caller that has the views, and up to BY_VIEW_MAX bytes. */
export function copyByViews(target: DataView, to: number, source: DataView, start: number, end: number): number {
  let from = start
  let at = to
  // A double is the widest value that needs no allocation. NaN may not keep its bit pattern, so the integer loop takes over there.
  for (; from + 16 <= end; from += 16, at += 16) {
    const first = source.getFloat64(from, true)
    const second = source.getFloat64(from + 8, true)
    if (Number.isNaN(first) || Number.isNaN(second)) break
    target.setFloat64(at, first, true)
    target.setFloat64(at + 8, second, true)
  }
  for (; from + 4 <= end; from += 4, at += 4) target.setInt32(at, source.getInt32(from, true), true)
  for (; from < end; from++, at++) target.setUint8(at, source.getUint8(from))
  return at
}

export const viewOf = (bytes: Buffer): DataView => new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
