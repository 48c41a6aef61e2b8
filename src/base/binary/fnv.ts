// SPDX-License-Identifier: Apache-2.0
// 32-bit FNV-1a: cheap, and the same on every node. Packs store its results, so they must never change.

export const FNV_OFFSET = 0x811c9dc5 | 0

/** Adds one unit of up to 32 bits to a hash. */
export const fnvStep = (hash: number, unit: number): number => Math.imul(hash ^ unit, 0x01000193)

/** Hashes the UTF-16 code units. The result is a signed 32-bit integer. */
export function fnv1a(text: string): number {
  let hash = FNV_OFFSET
  for (let at = 0; at < text.length; at++) hash = fnvStep(hash, text.charCodeAt(at))
  return hash
}
