// SPDX-License-Identifier: Apache-2.0
// The retention rules of release 0.2.0, as injected bugs.
import type { Mutant } from './mutant.ts'

const INJECTED: readonly Omit<Mutant, 'rule' | 'hunt' | 'seedsMax'>[] = [
  {
    name: 'topic-rules-side-effects-act-at-once',
    file: 'src/contract/topic/topic-resolver.js',
    from: '!isRequested(before, previous, after, current)',
    to: 'false',
    expected: ['lost'],
  },
  {
    name: 'topic-rules-default-beats-max-age-of-kafka-topic',
    file: 'src/protocol/kafka/topic/setting/topic-settings.js',
    from: 'resolver.localAge(topic.name, partitions).value',
    to: 'Math.min(resolver.localAge(topic.name, partitions).value, partitions.held ? Infinity : (partitions.retentionMs ?? resolver.sharedLimit("maxAge").value))',
    expected: ['lost'],
  },
  {
    name: 'topic-rules-default-beats-max-age-in-shared-logs',
    file: 'src/engine/log/maintenance/prefix-thinning.js',
    from: 'isDue = ages.ageMs(topic) <= ageMs',
    to: 'isDue = Math.min(ages.ageMs(topic), ages.defaultMs) <= ageMs',
    expected: ['lost'],
  },
  {
    name: 'topic-rules-one-key-drops-the-others',
    file: 'src/messaging/settings/entry-update.js',
    from: 'merged(base, settings)',
    to: 'merged({}, settings)',
    expected: ['lost'],
  },
  {
    name: 'topic-rules-shared-packs-keep-expired-payloads',
    file: 'src/engine/archive/erase/eraser.js',
    from: 'await this.#eraseExpired(pass, ageBasis)',
    to: 'void 0',
    expected: ['removal'],
  },
]

export const RETENTION_MUTANTS: readonly Mutant[] = INJECTED.map((injected) => ({
  ...injected,
  rule: 'L28',
  hunt: 'retention',
  scenario: 'ages above and below the default',
  seedsMax: 200,
}))
