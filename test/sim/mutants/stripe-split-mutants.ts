// SPDX-License-Identifier: Apache-2.0
// The ways in which a naive split of stripes loses, duplicates or reorders messages.
import type { Mutant } from './mutant.ts'

const ONE_NODE = 'stripes are split on one node, and'

type SplitMutant = Omit<Mutant, 'hunt' | 'seedsMax' | 'expected'>

const INJECTED: readonly SplitMutant[] = [
  {
    name: 'stripe-split-session-reads-the-child-first',
    rule: 'Q18',
    file: 'src/messaging/consumer/consumer.js',
    from: 'const barrier = unreadAncestor(lineage,',
    to: 'const barrier = unreadAncestor(undefined,',
    scenario: ONE_NODE,
  },
  {
    name: 'stripe-split-sequence-stays-in-the-child',
    rule: 'Q5',
    file: 'src/engine/log/state/split-table.js',
    from: 'if (position < seal.position',
    to: 'if (false && position < seal.position',
    scenario: ONE_NODE,
  },
  {
    name: 'stripe-split-rerouted-message-is-released-in-the-parent',
    rule: 'Q5',
    file: 'src/engine/deduplication/publisher-sequences.js',
    from: ' || routes.hasChildren(description.id)',
    to: '',
    scenario: ONE_NODE,
  },
  {
    name: 'stripe-split-parent-stores-moved-topics',
    rule: 'Q18',
    file: 'src/engine/log/append/moved-topics.js',
    from: 'if (routes.length === 0)',
    to: 'if (true)',
    scenario: ONE_NODE,
  },
  {
    name: 'stripe-split-exact-filter-misses-the-parent',
    rule: 'Q18',
    file: 'src/engine/catalogue/stripe-routes.js',
    from: 'indexes.push(hash % modulus);',
    to: 'indexes[0] = hash % modulus;',
    scenario: ONE_NODE,
  },
]

export const STRIPE_SPLIT_MUTANTS: readonly Mutant[] = INJECTED.map((mutant) => ({
  ...mutant,
  hunt: 'brokers',
  seedsMax: 50,
  expected: ['got', 'deliver', 'owed', 'story'],
}))
