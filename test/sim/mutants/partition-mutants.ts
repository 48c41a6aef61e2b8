// SPDX-License-Identifier: Apache-2.0
// Injected bugs in the move of a partition out of the write-ahead log, and in quiescence.
import type { Mutant } from './mutant.ts'

const INJECTED: readonly Omit<Mutant, 'hunt' | 'seedsMax'>[] = [
  {
    name: 'wal-partition-refers-to-its-entries',
    rule: 'R42',
    file: 'src/engine/log/store/state-writer.js',
    from: 'this.#source.storesInline ? this.#builders.inlineChunkBuilder',
    to: 'false ? this.#builders.inlineChunkBuilder',
    expected: ['report'],
  },
  {
    name: 'wal-partition-trusts-an-unfinished-move',
    rule: 'R42',
    file: 'src/raft/dynamic-groups.js',
    from: 'if (given.unclaimed.has(group.id))',
    to: 'if (false)',
    expected: ['the log has lost entries'],
  },
  {
    name: 'wal-partition-stays-in-the-wal-after-its-move',
    rule: 'R42',
    file: 'src/raft/location/log-move.js',
    from: 'await from.pipeline.writeOnce({ group: group.id, entries: [], dropped: true });',
    to: '',
    expected: ['the log has lost entries'],
  },
  {
    name: 'quiescent-follower-ignores-a-silent-node',
    rule: 'R14',
    file: 'src/raft/peer/quiescence/group-ticker.js',
    from: '++receiver.silentTicks >= this.#options.electionTicks',
    to: 'false',
    expected: ['liveness'],
  },
  {
    name: 'quiescent-leader-needs-no-quorum',
    rule: 'R14',
    file: 'src/raft/core/leader/replication.js',
    from: '(voter) => !down.includes(voter)',
    to: '() => true',
    expected: ['liveness'],
  },
  {
    name: 'quiescent-leader-ignores-a-silent-node',
    rule: 'R14',
    file: 'src/raft/peer/quiescence/group-ticker.js',
    from: 'sender.isUp !== wasUp',
    to: '!wasUp && sender.isUp',
    expected: ['liveness'],
  },
  {
    name: 'quiescent-leader-leaves-a-follower-behind',
    rule: 'R23',
    file: 'src/raft/core/leader/replication.js',
    from: "(state !== 'replicate' || quorumMatch < log.lastIndex)",
    to: 'false',
    expected: ['node n had acknowledged'],
  },
]

export const PARTITION_MUTANTS: readonly Mutant[] = INJECTED.map((injected) => ({
  ...injected,
  hunt: 'partitions',
  seedsMax: 200,
}))
