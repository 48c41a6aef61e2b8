// SPDX-License-Identifier: Apache-2.0
// Injected bugs in the agreement on settings.
import type { Mutant } from './mutant.ts'

const INJECTED: readonly Omit<Mutant, 'rule' | 'hunt' | 'expected' | 'seedsMax'>[] = [
  {
    name: 'settings-node-acts-on-its-own-file',
    scenario: 'short retention',
    file: 'src/server/config/effective-settings.js',
    from: 'if (!hasLogs(own.roles))',
    to: 'if (true)',
  },
  {
    name: 'settings-differing-tables-keep-their-limits',
    scenario: 'limits the size',
    file: 'src/server/config/effective-settings.js',
    from: 'lists.some(isListDisputed)',
    to: 'false',
  },
  {
    name: 'settings-one-edit-decides',
    scenario: 'short retention',
    file: 'src/server/config/agreement.js',
    from: '(isIntended ? unanimous : undefined)',
    to: 'votes.find(({ replaces }) => replaces === agreed)?.value',
    also: { file: 'src/server/config/agreement.js', from: 'isEndorsed(poll) ? others', to: 'true ? others' },
  },
]

export const SETTINGS_MUTANTS: readonly Mutant[] = INJECTED.map((injected) => ({
  ...injected,
  rule: 'L28',
  hunt: 'settings',
  expected: ['lost'],
  seedsMax: 200,
}))
