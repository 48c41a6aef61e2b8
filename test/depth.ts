// SPDX-License-Identifier: Apache-2.0
// How far a heavy test goes: its number of runs, or the size of its data. The full tier sets TEST_DEPTH=full.

export const depth = <T>(quick: T, full: T): T => (process.env['TEST_DEPTH'] === 'full' ? full : quick)
