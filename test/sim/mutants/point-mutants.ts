// SPDX-License-Identifier: Apache-2.0
// Bugs in continuous backup.
import type { Mutant } from './mutant.ts'

const COMMON = { hunt: 'points', rule: 'O1', seedsMax: 200 } as const

export const POINT_MUTANTS: readonly Mutant[] = [
  {
    ...COMMON,
    name: 'point-skips-the-barrier',
    scenario: 'logs are cut',
    file: 'src/backup/continuous/point-cuts.js',
    from: 'captureOnce(barrier, silent, capture,',
    to: 'captureOnce(NO_BARRIER, silent, capture,',
    expected: ['duplicate'],
  },
  {
    ...COMMON,
    name: 'point-manifest-precedes-its-entries',
    scenario: 'points expire',
    file: 'src/backup/continuous/entry-upload.js',
    from: 'await uploads.add(upload, () =>',
    to: 'upload.catch(() => {}); await uploads.add(Promise.resolve(), () =>',
    expected: ['unreadable point'],
  },
  {
    ...COMMON,
    name: 'point-pruning-deletes-a-needed-base',
    scenario: 'points expire',
    file: 'src/backup/continuous/pruning.js',
    from: 'needsFrom.bases), (name) => !bases.has(baseOf(name)?.id))',
    to: 'needsFrom.bases))',
    expected: ['pruned point'],
  },
  {
    ...COMMON,
    name: 'point-keeps-lost-entries',
    scenario: 'lost and corrupted',
    file: 'src/backup/continuous/point-writer.js',
    from: 'this.#chain.discard(bases, entries)',
    to: 'this.#chain.discard(bases, [])',
    expected: ['ok point'],
  },
  {
    ...COMMON,
    name: 'point-contents-are-not-verified',
    scenario: 'lost and corrupted',
    file: 'src/backup/continuous/verify/content-checks.js',
    from: 'if (mayRead(bytesOfParts(unit.parts)))',
    to: 'if (false)',
    expected: ['ok point'],
  },
  {
    ...COMMON,
    name: 'point-loses-its-intake-objects',
    scenario: 'external topic is deleted',
    file: 'src/engine/archive/intake/intake-sweeper.js',
    from: 'Math.min(sealedBefore(counter), neededFrom)',
    to: 'sealedBefore(counter)',
    expected: ['archived object'],
  },
  {
    ...COMMON,
    name: 'point-loses-its-packs',
    scenario: 'external topic is deleted',
    file: 'src/engine/archive/write/sweeper.js',
    from: 'orphans.length > 0 ? await this.#deps.points.confirmKept() : undefined',
    to: 'undefined',
    expected: ['archived object'],
  },
]
