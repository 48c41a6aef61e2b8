// SPDX-License-Identifier: Apache-2.0
// The ways in which a naive change of storage reorders or loses messages.
import type { Mutant } from './mutant.ts'

const COMMON = { hunt: 'handovers', scenario: 'busy topics', rule: 'Q18', seedsMax: 200, expected: [' got client-n', 'replay of'] } as const

export const HANDOVER_MUTANTS: readonly Mutant[] = [
  {
    ...COMMON,
    name: 'handover-leaves-a-busy-topic-in-its-old-log',
    scenario: 'single topics',
    file: 'src/messaging/producer/publisher.js',
    from: 'const successor = shard.retained;',
    to: 'const successor = log;',
  },
  {
    ...COMMON,
    name: 'handover-lets-readers-pass-the-boundary',
    file: 'src/engine/handover/boundaries.js',
    from: 'if (boundary.isForced || !isRead(move))',
    to: 'if (true)',
  },
  {
    ...COMMON,
    name: 'handover-does-not-pause-publishers',
    file: 'src/messaging/handover/local-routes.js',
    from: 'setPlacements(this.#placements, this.#paused);',
    to: 'setPlacements(this.#placements);',
  },
]
