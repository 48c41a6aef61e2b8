// SPDX-License-Identifier: Apache-2.0
// Injected bugs in archiving, which the archive simulation must detect.
import type { Mutant } from './mutant.ts'

/** The number of seeds within which each mutant must be detected. */
const SEEDS_MAX = 200

type ArchiveMutant = Pick<Mutant, 'name' | 'file' | 'from' | 'to' | 'scenario' | 'expected'>

const INJECTED: readonly ArchiveMutant[] = [
  {
    name: 'archive-takes-packs-without-a-fence',
    scenario: 'leaders are isolated',
    file: 'src/engine/log/archived/archive-table.js',
    from: 'from !== end || to <= end',
    to: 'false',
    expected: ['packs', 'objects', 'time', 'lost'],
  },
  {
    name: 'archive-is-not-awaited-by-retention',
    scenario: 'retention is due',
    file: 'src/engine/log/maintenance/retention.js',
    from: ', this.#machine.unarchivedFrom)',
    to: ')',
    expected: ['lost', 'report', 'time'],
  },
  {
    name: 'archive-is-not-awaited-by-the-keeper-of-room',
    scenario: 'the disk fills up',
    file: 'src/engine/log/maintenance/log-purger.js',
    from: ', this.#machine.unarchivedFrom)',
    to: ')',
    expected: ['lost', 'report', 'time'],
  },
  {
    name: 'archive-copies-go-without-a-mark',
    scenario: 'after its last eviction',
    file: 'src/engine/log/maintenance/run-removal.js',
    from: 'operations.unshift(this.#machine.archive.markEvicted(end))',
    to: 'void 0',
    expected: ['lost'],
  },
  {
    name: 'archive-mark-of-thinning-is-not-stored',
    scenario: 'after its last eviction',
    file: 'src/engine/log/archived/archive-table.js',
    from: 'this.#thinnedTo = thinnedTo;',
    to: '',
    expected: ['lost'],
  },
  {
    name: 'archive-mark-is-not-set-by-filling',
    scenario: 'a replica moves',
    file: 'src/engine/log/replica/backfill.js',
    from: 'this.#store.writer.add([this.#machine.archive.markEvicted(own.from)], 0);',
    to: '',
    expected: ['lost'],
  },
  {
    name: 'archive-table-is-left-out-of-snapshots',
    scenario: 'from a snapshot',
    file: 'src/engine/log/archived/archive-table.js',
    from: "content === 'tables' ? this.range : this.keys.all",
    to: 'undefined',
    expected: ['lost', 'liveness', 'objects', 'time'],
  },
  {
    name: 'archive-is-swept-before-the-series-has-passed',
    scenario: 'responses to puts',
    file: 'src/engine/archive/write/sweeper.js',
    from: 'if (!isPassed)',
    to: 'if (false)',
    expected: ['objects', 'report'],
  },
  {
    name: 'archive-of-a-log-on-other-nodes-is-swept',
    scenario: 'a replica moves',
    file: 'src/engine/archive/write/sweeper.js',
    from: 'if (isGone(log))',
    to: 'if (isGone(log) || this.#context.logs.get(log) === undefined)',
    expected: ['objects', 'report'],
  },
  {
    name: 'archive-is-never-listed',
    scenario: 'puts fail',
    file: 'src/engine/archive/write/sweeper.js',
    from: 'if (clock.monotonic() < state.dueMs)',
    to: 'if (true)',
    expected: ['liveness'],
  },
  {
    name: 'archive-pack-is-proposed-although-its-put-has-failed',
    scenario: 'puts fail',
    file: 'src/engine/archive/write/packer.js',
    from: 'store.put(name, parts, options)',
    to: 'store.put(name, parts, options).catch(() => {})',
    expected: ['objects', 'report'],
  },
  {
    name: 'archive-and-disk-both-give-a-record',
    scenario: 'puts fail',
    file: 'src/engine/archive/merge-records.js',
    from: 'done = Math.max(done, position);',
    to: '',
    expected: ['order'],
  },
  {
    name: 'archive-time-forgets-the-span-of-chunks',
    scenario: 'dense appends',
    file: 'src/engine/archive/read/archived-searches.js',
    from: 'timeMs - CHUNK_SPAN_MS_MAX',
    to: 'timeMs',
    expected: ['time'],
  },
  {
    name: 'archive-time-skips-unwritten-records',
    scenario: 'from a snapshot',
    file: 'src/engine/archive/read/archived-searches.js',
    from: 'chunk?.base ?? unwritten',
    to: 'chunk?.base ?? to',
    expected: ['time'],
  },
  {
    name: 'archive-shows-removed-topics',
    scenario: 'topics are removed',
    file: 'src/engine/log/archived/archive-table.js',
    from: 'this.#hidden.set(topic, before);',
    to: '',
    expected: ['removal'],
  },
]

export const ARCHIVE_MUTANTS: readonly Mutant[] = INJECTED.map((planted) => ({
  ...planted,
  rule: 'archives',
  hunt: 'archive',
  seedsMax: SEEDS_MAX,
}))
