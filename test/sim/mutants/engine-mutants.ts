// SPDX-License-Identifier: Apache-2.0
// Planted bugs of the storage engine, hunted by the simulation of the engine by itself.
import type { Mutant } from './mutant.ts'

/** The promises of the log checker, the assertions of the product, and a process that ends itself or cannot start again. */
const CHECKERS = [
  'answers',
  'assertion',
  'content',
  'duplicate',
  'lost',
  'node',
  'order',
  'phantom',
  'positions',
  'read',
  'removal',
  'retained',
  'sequences',
  'tail',
  'time',
]

/** Seeds in which each of them must be found. */
const SEEDS_MAX = 200

type EngineMutant = Pick<Mutant, 'name' | 'rule' | 'file' | 'from' | 'to' | 'seedFirst'>

const PLANTED: readonly EngineMutant[] = [
  {
    name: 'retention-passes-the-retained-watermark',
    rule: 'L28',
    file: 'src/engine/log/maintenance/retention.js',
    from: 'return Math.min(this.#machine.tail.storedEnd, this.#machine.retainedUpTo, this.#machine.archive.unarchivedFrom);',
    to: 'return Math.min(this.#machine.tail.storedEnd, this.#machine.archive.unarchivedFrom);',
    seedFirst: 80,
  },
  {
    name: 'entries-go-before-the-state-is-durable',
    rule: 'L28 R38',
    file: 'src/raft/group/driver.js',
    from: 'const covered = await this.#machine.persist();',
    to: 'const covered = core.applied;',
    seedFirst: 5,
  },
  {
    name: 'applied-index-is-stored-ahead-of-records',
    rule: 'R8',
    file: 'src/engine/log/store/state-writer.js',
    from: 'await this.#kv.write(operations, { sync: covered.length > 0 });',
    to: 'await this.#kv.write(operations.splice(-1), { sync: true });\n        await this.#kv.write(operations, { sync: covered.length > 0 });',
    seedFirst: 1,
  },
  {
    name: 'records-are-stored-without-an-applied-index',
    rule: 'R8',
    file: 'src/engine/log/store/state-writer.js',
    from: 'operations.push({ key: this.#keys.state, value: this.#encodeState(index, end) });',
    to: 'if (this.#syncWaiters.length > 0)\n            operations.push({ key: this.#keys.state, value: this.#encodeState(index, end) });',
    seedFirst: 2,
  },
  {
    name: 'catch-up-begins-one-record-late',
    rule: 'D6',
    file: 'src/engine/log/read/catch-up-reader.js',
    from: 'return Math.min(Math.max(from, kept), tail.end);',
    to: 'return Math.min(Math.max(from, kept) + 1, tail.end);',
    seedFirst: 2,
  },
  {
    name: 'catch-up-leaves-out-the-last-record-of-a-chunk',
    rule: 'D6',
    file: 'src/engine/log/store/stored-log.js',
    from: 'return chunk !== undefined && chunk.end > position ? chunk : undefined;',
    to: 'return chunk !== undefined && chunk.end > position + 1 ? chunk : undefined;',
    seedFirst: 2,
  },
  {
    name: 'engine-forgets-sequences-with-a-restart',
    rule: 'D14 L31',
    file: 'src/engine/log/state/sequence-table.js',
    from: 'this.set(row.publisher, row.sequence, row.position);',
    to: ';',
    seedFirst: 5,
  },
  {
    name: 'engine-forgets-producers-with-a-restart',
    rule: 'D-803 L31',
    file: 'src/engine/log/state/producer-table.js',
    from: 'of producers.toSorted(',
    to: 'of [].toSorted(',
    seedFirst: 42,
  },
  {
    name: 'duplicate-of-a-record-in-flight-is-appended',
    rule: 'D14 L31',
    file: 'src/engine/log/stripe.js',
    from: 'if (known !== undefined)\n                originals.push(known);',
    to: 'if (known !== undefined && known < this.machine.end)\n                originals.push(known);',
    seedFirst: 3,
  },
  {
    name: 'release-is-answered-before-it-is-committed',
    rule: 'D14 L33',
    file: 'src/engine/log/append/control-proposals.js',
    from: 'const releases = this.#releases;',
    to: 'const releases = this.#releases;\n        for (const release of releases)\n            release.resolve(true);',
    seedFirst: 3,
  },
  {
    name: 'segments-are-acknowledged-before-their-fsync',
    rule: 'Q1 L14',
    file: 'src/raft/log/file/file-log-store.js',
    from: 'if (sync) {',
    to: "if (sync && this.#directory === 'wal') {",
    seedFirst: 9,
  },
  {
    name: 'index-of-a-segment-is-trusted-unread',
    rule: 'L27',
    file: 'src/raft/log/file/index/segment-index.js',
    from: 'if (!isPageValid(bytes.subarray(offset, offset + length), base, offset))\n            return false;',
    to: '',
    seedFirst: 18,
  },
  {
    name: 'chunk-index-is-dropped-and-its-records-are-kept',
    rule: 'L27',
    file: 'src/engine/log/store/chunk-builder.js',
    from: 'operations.push({ key: keys.chunk(base), ',
    to: 'if (topicIds.length < 3)\n            operations.push({ key: keys.chunk(base), ',
    seedFirst: 5,
  },
  {
    name: 'stop-gives-up-retained-values-that-meta-lacks',
    rule: 'Q1 Q14',
    file: 'src/engine/log/retained-view.js',
    from: "const outcome = await this.#retain(writes);\n        if (outcome === 'abandoned')\n            return;",
    to: 'const outcome = await this.#retain(writes);',
    seedFirst: 139,
  },
  {
    name: 'removed-topic-leaves-chunks-behind',
    rule: 'R8',
    file: 'src/engine/log/maintenance/topic-retention.js',
    from: 'if (topic.last >= cleared)',
    to: 'if (topic.last >= this.#removal.bound)',
    seedFirst: 29,
  },
  {
    name: 'place-of-a-time-is-after-the-chunk-that-has-it',
    rule: 'D8',
    file: 'src/engine/log/read/time-index.js',
    from: 'chunk.appendTimeMs + CHUNK_SPAN_MS_MAX < timeMs ? chunk.end : chunk.base',
    to: 'chunk.end',
    seedFirst: 3,
  },
  {
    name: 'new-wildcard-interest-does-not-reach-known-topics',
    rule: 'D4',
    file: 'src/engine/interest/interest-table.js',
    from: 'this.#wildcardCount++;\n        this.#cache.clear();',
    to: 'this.#wildcardCount++;',
    seedFirst: 2,
  },
]

export const ENGINE_MUTANTS: readonly Mutant[] = PLANTED.map((planted) => ({
  ...planted,
  hunt: 'engine',
  expected: CHECKERS,
  seedsMax: SEEDS_MAX,
}))
