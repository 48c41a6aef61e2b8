// SPDX-License-Identifier: Apache-2.0
// Injected randomness. Named streams are independent, so an extra call on one does not change a seeded run of the others.

export interface Random {
  uint32(): number
  /** Integer in [min, max]. */
  range(min: number, max: number): number
  /** True with probability `ratio` (0 to 1). */
  chance(ratio: number): boolean
  /** `length` random bytes; unpredictable in production. */
  bytes(length: number): Buffer
  stream(name: string): Random
}
