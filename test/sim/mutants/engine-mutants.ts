// SPDX-License-Identifier: Apache-2.0
// Injected bugs in the storage engine, which the engine simulation must detect.
import type { Mutant } from './mutant.ts'

/** Accepted detections: log checker violations, product assertions, and a process that exits or cannot restart. */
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

/** The number of seeds within which each mutant must be detected. */
const SEEDS_MAX = 200

type EngineMutant = Pick<Mutant, 'name' | 'rule' | 'file' | 'from' | 'to'>

const INJECTED: readonly EngineMutant[] = [
  {
    name: 'retention-passes-the-retained-watermark',
    rule: 'L28',
    file: 'src/engine/log/maintenance/retention.js',
    from: 'return Math.min(this.#machine.tail.storedEnd, this.#machine.retainedUpTo, this.#machine.unarchivedFrom);',
    to: 'return Math.min(this.#machine.tail.storedEnd, this.#machine.unarchivedFrom);',
  },
  {
    name: 'entries-go-before-the-state-is-durable',
    rule: 'L28 R38',
    file: 'src/raft/group/driver.js',
    from: 'const covered = await this.#machine.persist();',
    to: 'const covered = core.applied;',
  },
  {
    name: 'applied-index-is-stored-ahead-of-records',
    rule: 'R8',
    file: 'src/engine/log/store/state-writer.js',
    from: 'await this.#kv.write(operations, { sync: covered.some(({ sync }) => sync) });',
    to: 'await this.#kv.write(operations.splice(-1), { sync: true });\n        await this.#kv.write(operations, { sync: covered.some(({ sync }) => sync) });',
  },
  {
    name: 'records-are-stored-without-an-applied-index',
    rule: 'R8',
    file: 'src/engine/log/store/state-writer.js',
    from: 'operations.push({ key: this.#keys.state, value: this.#encodeState(index, end) });',
    to: 'if (this.#waiters.length > 0)\n            operations.push({ key: this.#keys.state, value: this.#encodeState(index, end) });',
  },
  {
    name: 'catch-up-begins-one-record-late',
    rule: 'D6',
    file: 'src/engine/log/read/catch-up-reader.js',
    from: 'return Math.min(Math.max(from, kept), tail.end);',
    to: 'return Math.min(Math.max(from, kept) + 1, tail.end);',
  },
  {
    name: 'catch-up-leaves-out-the-last-record-of-a-chunk',
    rule: 'D6',
    file: 'src/engine/log/store/stored-log.js',
    from: 'return chunk !== undefined && chunk.end > position ? chunk : undefined;',
    to: 'return chunk !== undefined && chunk.end > position + 1 ? chunk : undefined;',
  },
  {
    name: 'engine-forgets-sequences-with-a-restart',
    rule: 'D14 L31',
    file: 'src/engine/log/state/sequence-table.js',
    from: 'this.set(row.publisher, row.sequence, row.position);',
    to: ';',
  },
  {
    name: 'engine-forgets-producers-with-a-restart',
    rule: 'D-803 L31',
    file: 'src/engine/log/state/producer-table.js',
    from: 'of producers.toSorted(',
    to: 'of [].toSorted(',
  },
  {
    name: 'duplicate-of-a-record-in-flight-is-appended',
    rule: 'D14 L31',
    file: 'src/engine/log/append/duplicates.js',
    from: 'if (known !== undefined) {',
    to: 'if (known !== undefined && known < state.committedEnd) {',
  },
  {
    name: 'release-is-answered-before-it-is-committed',
    rule: 'D14 L33',
    file: 'src/engine/log/append/control-proposals.js',
    from: 'const releases = this.#releases;',
    to: 'const releases = this.#releases;\n        for (const release of releases)\n            release.resolve(true);',
  },
  {
    name: 'segments-are-acknowledged-before-their-fsync',
    rule: 'Q1 L14',
    file: 'src/raft/log/file/file-log-store.js',
    from: 'if (sync) {',
    to: "if (sync && this.#directory === 'wal') {",
  },
  {
    name: 'index-of-a-segment-is-trusted-unread',
    rule: 'L27',
    file: 'src/raft/log/file/index/segment-index.js',
    from: 'if (!isPageValid(bytes.subarray(offset, offset + length), base, offset))\n            return false;',
    to: '',
  },
  {
    name: 'chunk-index-is-dropped-and-its-records-are-kept',
    rule: 'L27',
    file: 'src/engine/log/store/chunk-builder.js',
    from: 'operations.push({ key: keys.chunk(base), ',
    to: 'if (topicIds.length < 3)\n            operations.push({ key: keys.chunk(base), ',
  },
  {
    name: 'stop-gives-up-retained-values-that-meta-lacks',
    rule: 'Q1 Q14',
    file: 'src/engine/log/retained-view.js',
    from: "const outcome = await this.#retain(writes);\n        if (outcome === 'abandoned')\n            return;",
    to: 'const outcome = await this.#retain(writes);',
  },
  {
    name: 'removed-topic-leaves-chunks-behind',
    rule: 'R8',
    file: 'src/engine/log/maintenance/topic-retention.js',
    from: 'removeTopics([name], cleared)',
    to: 'removeTopics([name], this.#removal.bound)',
  },
  {
    name: 'topic-is-evicted-with-a-stale-row',
    rule: 'D6',
    file: 'src/engine/log/topic/topic-cache.js',
    from: 'topic.last >= this.pinnedFrom',
    to: 'false',
  },
  {
    name: 'evicted-topic-gets-a-new-id',
    rule: 'D6',
    file: 'src/engine/log/store/state-writer.js',
    from: 'if (this.#needsLookup(entries))',
    to: 'if (false)',
  },
  {
    name: 'search-ignores-evicted-topics',
    rule: 'D6',
    file: 'src/engine/log/topic/topic-search.js',
    from: 'const isCached = from >= completeFrom;',
    to: 'const isCached = true;',
  },
  {
    name: 'wildcard-search-trusts-stale-rows',
    rule: 'D6',
    file: 'src/engine/log/topic/topic-search.js',
    from: 'Math.max(found.from, this.#cache.pinnedFrom)',
    to: 'Infinity',
  },
  {
    name: 'restart-trusts-stale-topic-rows',
    rule: 'D6',
    file: 'src/engine/log/topic/topic-loader.js',
    from: 'Math.max(topic.last, end - 1)',
    to: 'topic.last',
  },
  {
    name: 'place-of-a-time-is-after-the-chunk-that-has-it',
    rule: 'D8',
    file: 'src/engine/log/read/time-index.js',
    from: 'chunk.appendTimeMs + CHUNK_SPAN_MS_MAX < timeMs ? chunk.end : chunk.base',
    to: 'chunk.end',
  },
  {
    name: 'new-wildcard-interest-does-not-reach-known-topics',
    rule: 'D4',
    file: 'src/engine/interest/interest-table.js',
    from: 'this.#wildcardCount++;\n        this.#cache.clear();',
    to: 'this.#wildcardCount++;',
  },
]

export const ENGINE_MUTANTS: readonly Mutant[] = INJECTED.map((planted) => ({
  ...planted,
  hunt: 'engine',
  expected: CHECKERS,
  seedsMax: SEEDS_MAX,
}))
