// SPDX-License-Identifier: Apache-2.0
// How the background scrubber drives the verification of a store's files.

/** One store's progress in the current pass of the scrubber. */
export interface ScrubCursor {
  /** Everything before this position is verified. Its meaning is up to the store, which advances it; a pass begins at 0. */
  position: number
  /**
   * Accounts for `bytes` that were read and for the `items` in them, such as frames or rows. Resolves when reading may continue, and
   * rejects when the scrubber stops.
   */
  pace(bytes: number, items: number): Promise<void>
}

/** Verifies everything at full speed. */
export const unpacedCursor = (): ScrubCursor => ({ position: 0, pace: async () => {} })
