// SPDX-License-Identifier: Apache-2.0
// The memory that the process has, and how much it may have.

export interface Memory {
  /** Bytes of the process that are in physical memory now. What was freed is among them until the system takes it back, which may be never. */
  residentBytes(): number
  /** Bytes of objects and buffers, with those that are garbage and not collected yet. */
  usedBytes(): number
  /** Of these the bytes in the heap of the language. */
  heapBytes(): number
  /** Collects all garbage now. The process does nothing else meanwhile: about a second for 2 GiB. */
  collect(): void
  /** So many bytes have passed through buffers that will soon be garbage. While that goes on in bulk, the collector may trade memory for time. */
  noteBulk?(bytes: number): void
  /** Bytes of memory that the machine, or the container, has for its processes. */
  readonly machineBytes: number
  /** Bytes beyond which the heap of the language cannot grow: the process ends there. */
  readonly heapBytesMax: number
}
