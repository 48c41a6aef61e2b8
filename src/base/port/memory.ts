// SPDX-License-Identifier: Apache-2.0
// Process memory usage and limits.

/** The part of `heapBytesMax` that is for V8's young generation, and cannot hold long-lived objects. */
export const YOUNG_BYTES = 48 * 1024 * 1024

export interface Memory {
  /** Resident set size. Includes freed memory that has not been returned to the system. */
  residentBytes(): number
  /** Heap plus buffers, including uncollected garbage. */
  usedBytes(): number
  /** The JavaScript heap's part of `usedBytes`. */
  heapBytes(): number
  /** Runs a full, blocking garbage collection: about a second for 2 GiB. */
  collect(): void
  /** Reports traffic through short-lived buffers. Under sustained load, the collector may trade memory for CPU time. */
  noteBulk?(bytes: number): void
  /** This process's share of the machine's or container's memory. */
  readonly machineBytes: number
  /** The old generation's limit, beyond which the process aborts, plus `YOUNG_BYTES`. */
  readonly heapBytesMax: number
}
