// SPDX-License-Identifier: Apache-2.0
// Injected bugs in the keeping of unread messages.
import type { Mutant } from './mutant.ts'

const INJECTED: readonly Omit<Mutant, 'rule' | 'hunt' | 'seedsMax'>[] = [
  {
    name: 'unread-survey-covers-later-records',
    scenario: 'after the last survey',
    file: 'src/engine/unread/hold-survey.js',
    from: 'this.#ends.get(log) ?? 0',
    to: 'Infinity',
    expected: ['lost'],
  },
  {
    name: 'unread-failed-survey-counts-as-empty',
    scenario: 'engines lose the metadata',
    file: 'src/engine/unread/hold-surveys.js',
    from: 'state.last = undefined',
    to: 'state.last = survey',
    expected: ['lost'],
  },
  {
    name: 'unread-records-in-flight-are-not-owed',
    scenario: 'outlive the default age',
    file: 'src/engine/log/maintenance/unread-runs.js',
    from: 'holds?.isRecordOwed(log, base, end) === true',
    to: 'false',
    expected: ['lost'],
  },
  {
    name: 'unread-runs-are-purged-for-space',
    scenario: 'fills the disk',
    file: 'src/engine/log/maintenance/log-purger.js',
    from: 'keepsWanted ? [...owed, ...wanted] : owed',
    to: 'keepsWanted ? wanted : []',
    expected: ['lost', 'refusal'],
  },
  {
    name: 'unread-runs-are-thinned',
    scenario: 'backlogs',
    file: 'src/engine/log/maintenance/prefix-thinning.js',
    from: 'new Set(needs.owed)',
    to: 'new Set()',
    expected: ['lost'],
  },
  {
    name: 'unread-backlog-refuses-nobody',
    scenario: 'fills the disk',
    file: 'src/engine/unread/refusals.js',
    from: 'chosen.size < REFUSED_FILTERS_MAX',
    to: 'false',
    expected: ['isolation'],
  },
  {
    name: 'unread-released-records-are-not-swept',
    scenario: 'outlive the default age',
    file: 'src/engine/log/maintenance/prefix-thinning.js',
    from: 'prefix.unreadBytes === 0',
    to: 'true',
    expected: ['history'],
  },
]

export const UNREAD_MUTANTS: readonly Mutant[] = INJECTED.map((injected) => ({ ...injected, rule: 'L34', hunt: 'unread', seedsMax: 40 }))
