// SPDX-License-Identifier: Apache-2.0
// Bugs that make a rule or link store a message twice, or not at all.
import type { Mutant } from './mutant.ts'

const INJECTED: readonly Pick<Mutant, 'name' | 'file' | 'from' | 'to'>[] = [
  {
    name: 'link-stored-marks-are-ignored',
    file: 'src/engine/log/append/duplicates.js',
    from: 'if (tables.origins.marks.has(publisher, mark))',
    to: 'if (false)',
  },
  {
    name: 'link-marks-are-not-loaded',
    file: 'src/engine/log/state/origin-table.js',
    from: 'this.marks.of(publisher, origin).merge(set);',
    to: ';',
  },
  {
    name: 'link-cut-counts-as-acknowledgement',
    file: 'src/connector/link/link-connection.js',
    from: 'settle(undefined);',
    to: 'settle({});',
  },
]

export const LINK_MUTANTS: readonly Mutant[] = INJECTED.map((mutant) => ({
  ...mutant,
  rule: 'C1',
  hunt: 'links',
  expected: ['exact', 'complete'],
  seedsMax: 200,
}))
