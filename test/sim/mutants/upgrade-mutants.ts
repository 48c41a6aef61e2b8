// SPDX-License-Identifier: Apache-2.0
// Bugs that change nothing in a new installation, and move the topics of an upgraded one to other logs.
import type { Mutant } from './mutant.ts'

const COMMON = {
  hunt: 'brokers',
  drawsInstallation: true,
  rule: 'Q18',
  seedsMax: 300,
  file: 'src/meta/service/member/node-service.js',
  from: 'return this.#installation.origin.topicHashing;',
} as const

export const UPGRADE_MUTANTS: readonly Mutant[] = [
  { ...COMMON, name: 'upgrade-ignores-the-recorded-topic-hashing', to: "return 'key';", expected: ['stripe'] },
  {
    ...COMMON,
    name: 'finalizing-changes-the-topic-hashing',
    to: "return this.#isFinal ? 'key' : this.#installation.origin.topicHashing;",
    expected: ['stripe'],
  },
]
