// SPDX-License-Identifier: Apache-2.0
// Bugs that change nothing in a new installation, and reorder the Sparkplug topics of an upgraded one.
import type { Mutant } from './mutant.ts'

const COMMON = { hunt: 'single', drawsInstallation: true, rule: 'Q18', seedsMax: 300, expected: [' got client-n', 'replay of'] } as const

export const UPGRADE_MUTANTS: readonly Mutant[] = [
  {
    ...COMMON,
    name: 'finalizing-changes-the-topic-hashing',
    file: 'src/meta/service/member/node-service.js',
    from: 'return this.#installation.origin.topicHashing;',
    to: "return this.#isFinal ? 'key' : this.#installation.origin.topicHashing;",
  },
]
