// SPDX-License-Identifier: Apache-2.0
// Counts the records that retention deleted before a consumer read them.
export interface Loss {
  readonly records: number
  /** False if `records` is an upper bound, because the topics of long-deleted records are unknown. */
  readonly isExact: boolean
}

export const exactly = (records: number): Loss => ({ records, isExact: true })
export const atMost = (records: number): Loss => ({ records, isExact: false })
