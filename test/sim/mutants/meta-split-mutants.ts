// SPDX-License-Identifier: Apache-2.0
// Injected bugs in the splits of data and offset groups: the ways in which a naive split loses data.
import type { Mutant } from './mutant.ts'

const COMMON = {
  hunt: 'brokers',
  scenario: 'the data group of one node is split',
  rule: 'T13',
  expected: ['got', 'deliver', 'session', 'server to'],
  seedsMax: 50,
} as const

export const META_SPLIT_MUTANTS: readonly Mutant[] = [
  {
    ...COMMON,
    name: 'meta-split-collects-the-cursors-of-moved-sessions',
    file: 'src/meta/service/duty/leftovers.js',
    from: 'tree.descendsFrom(ordinal, ordinalOfUid(uid, tree.initial))',
    to: 'ordinal === ordinalOfUid(uid, tree.initial)',
  },
  {
    ...COMMON,
    name: 'meta-split-child-restarts-the-epochs',
    file: 'src/meta/machine/split/split.js',
    from: 'if (epoch > decodeCount(',
    to: 'if (false && epoch > decodeCount(',
    scenario: 'the data group of three nodes is split',
  },
  {
    ...COMMON,
    name: 'meta-split-parent-writes-moved-rows',
    file: 'src/meta/codec/split-codec.js',
    from: 'return locator.position(name).compare(state.frozenBefore) >= 0',
    to: 'return true',
  },
]
