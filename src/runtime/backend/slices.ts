// SPDX-License-Identifier: Apache-2.0
// Divides a large write, so that it can report progress and be aborted.

/** Copies nothing. */
export function* slicesOf(parts: readonly Buffer[], bytesMax: number): Generator<Buffer> {
  for (const part of parts) for (let from = 0; from < part.length; from += bytesMax) yield part.subarray(from, from + bytesMax)
}
