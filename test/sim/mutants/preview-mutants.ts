// SPDX-License-Identifier: Apache-2.0
// The previews of release 0.3.0 that were untrue, as injected bugs.
import type { Mutant } from './mutant.ts'

const INJECTED: readonly Omit<Mutant, 'rule' | 'hunt' | 'seedsMax' | 'expected'>[] = [
  {
    name: 'previews-size-limit-is-divided-among-logs',
    scenario: 'size limit',
    file: 'src/engine/maintenance/retention-plan.js',
    from: 'await dropOldest(logs, logs.reduce((sum, { bytes }) => sum + bytes, 0) - maxBytes, stopped)',
    to: 'for (const log of logs) await dropOldest([log], log.bytes - maxBytes / logs.length, stopped)',
  },
  {
    name: 'previews-miss-denied-subscriptions',
    scenario: 'ACL rule',
    file: 'src/broker/security/access-previews.js',
    from: '!mayDenySubscriptions(before, after)',
    to: 'true',
  },
  {
    name: 'previews-miss-the-risks-of-keys',
    scenario: 'life of offline sessions',
    file: 'src/contract/change/key-effects.js',
    from: 'risk.applies(before, after)',
    to: 'false',
  },
  {
    name: 'previews-miss-alternate-exchanges',
    scenario: 'alternate exchange',
    file: 'src/protocol/amqp/admin/deletion-effects.js',
    from: 'routes.losesUnroutable(exchange)',
    to: 'false',
  },
  {
    name: 'previews-trust-any-dead-letter-exchange',
    scenario: 'dead letter exchange',
    file: 'src/protocol/amqp/admin/policy-effects.js',
    from: 'routes.deadLetterObstacle(before, letters)',
    to: 'undefined',
    also: { file: 'src/protocol/amqp/admin/policy-effects.js', from: 'routes.losesDeadLetters(before, letters)', to: 'false' },
  },
]

export const PREVIEW_MUTANTS: readonly Mutant[] = INJECTED.map((injected) => ({
  ...injected,
  rule: 'L28',
  hunt: 'previews',
  expected: ['unannounced loss'],
  seedsMax: 200,
}))
