// SPDX-License-Identifier: Apache-2.0
// Injected bugs in the feed, by which a node follows the logs that it does not host.
import type { Mutant } from './mutant.ts'

const common = { hunt: 'brokers', rule: 'Q16', seedsMax: 50, expected: ['deliver', 'got', 'story'] } as const

const SOURCE_FAILS = 'the source of a feed fails'
const SUBSCRIBE_DURING_FAILOVER = 'while a feed fails over'

export const FEED_MUTANTS: readonly Mutant[] = [
  {
    ...common,
    scenario: SOURCE_FAILS,
    name: 'feed-resumes-at-the-end-of-the-next-source',
    file: 'src/engine/cluster/feed/feed-server.js',
    from: 'this.#interest.of(log.tenant) === undefined ?',
    to: 'true ?',
  },
  {
    ...common,
    scenario: SOURCE_FAILS,
    name: 'feed-repeats-records-after-failover',
    rule: 'Q15',
    file: 'src/engine/cluster/feed/feed-client.js',
    from: 'from: remote.end',
    to: 'from: 0',
    also: { file: 'src/engine/cluster/feed/remote-log.js', from: 'if (end <= this.#end)', to: 'if (false)' },
  },
  {
    ...common,
    scenario: SOURCE_FAILS,
    name: 'feed-stays-with-a-leaderless-source',
    file: 'src/engine/cluster/feed/feed-client.js',
    from: '(source === undefined || remote.leader === NO_LEADER)',
    to: 'source === undefined',
    seedsMax: 150,
  },
  {
    ...common,
    scenario: SUBSCRIBE_DURING_FAILOVER,
    name: 'feed-sends-new-filters-only-to-its-source',
    file: 'src/engine/cluster/feed/feed-client.js',
    from: 'connection.sendFilters(kind, filters);',
    to: 'if (connection.node === this.sourceOf(0)) connection.sendFilters(kind, filters);',
  },
  {
    ...common,
    scenario: SUBSCRIBE_DURING_FAILOVER,
    name: 'feed-has-no-subscription-barrier',
    file: 'src/engine/cluster/engine-cluster.js',
    from: 'this.feed.catchUp(remote)',
    to: '[]',
  },
  {
    ...common,
    scenario: 'a feed falls behind',
    name: 'feed-hides-skipped-records',
    file: 'src/engine/cluster/feed/feed-server.js',
    from: 'advanceOf(cursor, true)',
    to: 'advanceOf(cursor)',
  },
]
