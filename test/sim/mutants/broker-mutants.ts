// SPDX-License-Identifier: Apache-2.0
// Planted bugs of what the nodes of a cluster do for each other's clients, hunted by the simulation of whole clusters.
import type { Mutant } from './mutant.ts'

const common = {
  hunt: 'brokers',
  seedsMax: 30,
  expected: ['client', 'deliver', 'owed', 'watcher', 'assertion', 'node', 'liveness', 'log', 'pause'],
} as const

/** Found by a story that is about it. */
const told = {
  hunt: 'brokers',
  seedFirst: 1,
  seedsMax: 10,
  expected: ['got', 'deliver', 'story', 'owners', 'session', 'server to'],
} as const

export const BROKER_MUTANTS: readonly Mutant[] = [
  {
    ...common,
    name: 'a-replica-votes-that-lacks-old-records',
    seedFirst: 9,
    rule: 'L12',
    file: 'src/raft/member-match.js',
    from: "(group.follows(node, index) && holdingOf(node) === 'whole')",
    to: 'group.follows(node, index)',
  },
  {
    ...common,
    name: 'a-leader-gives-up-its-own-appends',
    seedFirst: 9,
    rule: 'L11',
    file: 'src/raft/pending-proposals.js',
    from: '(proposal.tick < tick && proposal.waiter.term === undefined)',
    to: 'proposal.tick < tick',
  },
  {
    ...common,
    name: 'only-the-last-batch-goes-to-the-next-leader',
    seedFirst: 6,
    rule: 'Q1',
    file: 'src/engine/cluster/append-lane.js',
    from: 'this.#attempt++;\n        this.#sentCount = 0;',
    to: 'this.#attempt++;\n        this.#sentCount = Math.max(0, this.#sentCount - 1);',
  },
  {
    ...common,
    name: 'numbers-of-stored-batches-are-not-known-again',
    seedFirst: 6,
    rule: 'Q3',
    file: 'src/engine/log/numbered-appends.js',
    from: "if (place !== undefined)\n                return { kind: 'stored', place };",
    to: "if (place !== undefined)\n                return 'next';",
  },
  {
    ...told,
    story: 'does not know yet',
    name: 'what-a-client-got-elsewhere-comes-again',
    rule: 'Q6',
    file: 'src/protocol/mqtt/session/session-cursors.js',
    from: 'next !== store.extent(log).end',
    to: 'next < store.extent(log).end',
  },
  {
    ...told,
    story: 'does not know yet',
    name: 'what-is-not-here-yet-counts-as-gone',
    rule: 'Q8',
    file: 'src/engine/service/log-reader.js',
    from: 'await this.#cluster?.reach(machine.log, () => machine.end, positions.at(-1) ?? 0);',
    to: '',
  },
  {
    ...told,
    story: 'does not know yet',
    name: 'a-released-sequence-is-known-to-a-slow-leader',
    rule: 'Q5',
    file: 'src/engine/log/stripe.js',
    from: "verdict === 'next' && this.#mayBeReleased(number, batch)",
    to: 'false',
  },
  {
    ...told,
    story: 'does not know yet',
    name: 'live-records-before-the-place-of-a-session-are-not-dropped',
    rule: 'Q15',
    file: 'src/messaging/consumer/consumer.js',
    from: 'if (!follower.live || cursor.position < follower.next || this.#closed)',
    to: 'if (!follower.live || this.#closed)',
  },
  {
    ...told,
    story: 'and the node comes back',
    name: 'a-broker-that-does-not-answer-is-asked-once',
    rule: 'Q9',
    file: 'src/messaging/nodes/session-yield.js',
    from: 'this.#repeat(owner, name, request);',
    to: '{}',
  },
  {
    ...told,
    story: 'logs of their own while a client is away',
    name: 'a-log-that-is-new-to-a-session-is-followed-from-its-end',
    rule: 'Q16',
    file: 'src/protocol/mqtt/session/session-cursors.js',
    from: 'Math.max(cursor?.next ?? begin, begin)',
    to: 'Math.max(cursor?.next ?? store.extent(log).end, begin)',
  },
  {
    ...told,
    story: 'set forward by a day',
    name: 'a-wrong-clock-counts',
    rule: 'Q19',
    file: 'src/meta/controller/cluster-clock.js',
    from: 'Math.floor(agreedMs) : machineMs',
    to: 'machineMs : machineMs',
  },
  {
    ...told,
    story: 'as soon as SUBACK',
    name: 'suback-leaves-before-other-nodes-know-the-filter',
    rule: 'Q15',
    file: 'src/engine/cluster/engine-cluster.js',
    from: 'this.#passing.known(), ',
    to: '',
  },
]
