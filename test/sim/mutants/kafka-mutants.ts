// SPDX-License-Identifier: Apache-2.0
// Injected bugs in Kafka producers' state, transactions and offsets.
import type { Mutant } from './mutant.ts'

const INJECTED: readonly Omit<Mutant, 'hunt' | 'seedsMax'>[] = [
  {
    name: 'kafka-log-stores-a-retried-batch-again',
    rule: 'K1',
    file: 'src/engine/log/append/producer-appends.js',
    from: 'return original ?? (',
    to: "return (original && 'next') ?? (",
    expected: ['duplicate', 'protocol'],
  },
  {
    name: 'kafka-log-accepts-a-batch-after-its-marker',
    scenario: 'classic transactions',
    rule: 'K4',
    file: 'src/engine/log/transaction/transaction-writer.js',
    from: 'check({ producer, producerEpoch, transaction }) {',
    to: 'check({ producer, producerEpoch, transaction }) { return undefined;',
    expected: ['aborted', 'liveness'],
  },
  {
    name: 'kafka-stable-offset-ignores-open-transactions',
    rule: 'K3',
    file: 'src/engine/log/transaction/transaction-table.js',
    from: 'Math.min(end, this.#firstUnstable)',
    to: 'end',
    expected: ['aborted'],
  },
  {
    name: 'kafka-aborted-records-reach-mqtt',
    rule: 'K3',
    file: 'src/engine/log/transaction/aborted-index.js',
    from: '&& isAborted(record)',
    to: '&& false',
    expected: ['aborted'],
  },
  {
    name: 'kafka-abort-commits-staged-offsets',
    rule: 'K2',
    file: 'src/protocol/kafka/transaction/participant-writer.js',
    from: 'isCommit ? group.offsets : undefined',
    to: 'group.offsets',
    expected: ['lost'],
  },
  {
    name: 'kafka-offset-fetch-ignores-staged-offsets',
    scenario: 'members are evicted',
    rule: 'K5',
    file: 'src/protocol/kafka/group/service/offset-services.js',
    from: 'requested.requiresStable ?',
    to: 'false ?',
    expected: ['duplicate'],
  },
  {
    name: 'kafka-zombie-stages-offsets-in-an-old-generation',
    scenario: 'members are evicted',
    rule: 'K4',
    file: 'src/protocol/kafka/transaction/service/txn-offset-commit.js',
    from: 'members.checkCommit(request, nowMs, partitions)',
    to: 'KAFKA_ERROR.none',
    expected: ['duplicate'],
  },
  {
    name: 'kafka-transactions-never-time-out',
    rule: 'K6',
    file: 'src/protocol/kafka/transaction/coordinator.js',
    from: 'state.startedAtMs + state.timeoutMs',
    to: 'Infinity',
    expected: ['liveness'],
  },
]

const HOMES = { rule: 'K7', file: 'src/protocol/kafka/topic/memory/partition-homes.js', expected: ['content', 'offsets'] }

const IN_MEMORY: typeof INJECTED = [
  { ...HOMES, name: 'kafka-memory-home-appends-beyond-its-reservation', from: 'if (end > limit)', to: 'if (false)' },
  { ...HOMES, name: 'kafka-memory-restore-skips-no-offsets', from: 'leaderEpoch * OFFSETS_PER_EPOCH', to: '0' },
  { ...HOMES, name: 'kafka-memory-home-releases-used-offsets', from: '(await memory.close())', to: '(await memory.close()) - 1' },
]

export const KAFKA_MUTANTS: readonly Mutant[] = [
  ...INJECTED.map((mutant): Mutant => ({ ...mutant, hunt: 'kafka', seedsMax: 200 })),
  ...IN_MEMORY.map((mutant): Mutant => ({ ...mutant, hunt: 'memory-topics', seedsMax: 200 })),
]
