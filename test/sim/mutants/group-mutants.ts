// SPDX-License-Identifier: Apache-2.0
// Injected bugs in range queues, share groups and RocketMQ groups.
import type { Mutant } from './mutant.ts'

const INJECTED: readonly Omit<Mutant, 'hunt' | 'seedsMax'>[] = [
  {
    name: 'groups-grants-do-not-narrow',
    rule: 'G2',
    file: 'src/engine/queue/core/range/grant.js',
    from: 'const attemptsLeft =',
    to: 'return Infinity; const attemptsLeft =',
    expected: ['poison'],
  },
  {
    name: 'groups-last-attempts-share-a-response',
    scenario: 'one broker',
    rule: 'G2',
    file: 'src/protocol/kafka/share/share-fetcher.js',
    from: 'round.partitionCount > 1',
    to: 'false',
    expected: ['poison'],
  },
  {
    name: 'groups-last-attempts-come-from-two-brokers',
    scenario: 'two brokers',
    rule: 'G2',
    file: 'src/protocol/kafka/share/last-attempts.js',
    from: 'node === nodes.self || !value',
    to: 'true',
    expected: ['poison'],
  },
  {
    name: 'groups-skips-an-added-partition',
    rule: 'G1',
    file: 'src/protocol/kafka/group/core/share-group.js',
    from: 'index >= initial.count',
    to: 'false',
    expected: ['lost'],
  },
  {
    name: 'groups-redelivers-aborted-records',
    rule: 'G3',
    file: 'src/protocol/kafka/share/leased-read.js',
    from: 'if (aborted.length === 0)',
    to: 'if (true)',
    expected: ['aborted'],
  },
  {
    name: 'groups-parked-messages-are-overtaken',
    rule: 'G4',
    file: 'src/engine/queue/core/range/range-dispatcher.js',
    from: 'keys.parked.has(key)',
    to: 'false',
    expected: ['order'],
  },
  {
    name: 'groups-push-consumer-prefetches-last-attempts',
    scenario: 'one broker',
    rule: 'G2',
    file: 'src/protocol/rocketmq/group/last-attempt.js',
    from: 'return this.#held !== undefined &&',
    to: 'return false &&',
    expected: ['poison', 'lost'],
  },
  {
    name: 'groups-forgets-parked-messages',
    rule: 'G1',
    file: 'src/engine/queue/core/range/range-queue.js',
    from: 'this.keys.restore(parking)',
    to: 'void 0',
    expected: ['lost', 'order'],
  },
]

export const GROUP_MUTANTS: readonly Mutant[] = INJECTED.map((mutant) => ({ ...mutant, hunt: 'groups', seedsMax: 200 }))
