// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { TopicRow } from '#base/config/topic-table'
import { TopicResolver } from '#contract/topic/topic-resolver'
import { ArchivePlan, RELEASED } from '../../../../src/engine/archive/archive-plan.ts'
import type { Selection } from '../../../../src/engine/log/archived/selection.ts'
import { resolverOf } from '../../contract/topic/resolvers.ts'

const NEVER = Number.POSITIVE_INFINITY
const PLANT = { filter: 'plant/#', archive: 'cold', maxAge: 100 }

const planOf = (tables: readonly TopicRow[], maxAgeMs = NEVER): ArchivePlan =>
  new ArchivePlan(resolverOf(tables, { maxAge: 20 }, [{ name: 'cold', maxAge: maxAgeMs }]))
const selectionOf = (tables: readonly TopicRow[]): Selection => planOf(tables).selections(undefined).get('cold') as Selection

test('a policy for unrelated topics does not change a selection, but one that shadows some of its topics does', () => {
  assert.equal(selectionOf([{ filter: 'office/#' }, PLANT, { filter: '#' }]).equals(selectionOf([PLANT])), true)
  assert.equal(selectionOf([{ filter: '+/secret' }, PLANT]).equals(selectionOf([PLANT])), false)
})

test('packs are kept for the longest current retention of any topic that they may contain', () => {
  const packed = selectionOf([{ filter: 'plant/raw' }, PLANT])
  const longest = (tables: readonly TopicRow[], ofArchive?: number): number => planOf(tables, ofArchive).longestAgeMs(packed, 'cold')
  assert.equal(longest([{ filter: 'plant/raw' }, PLANT]), 100)
  assert.equal(longest([{ ...PLANT, filter: 'plant/7/#', maxAge: 900 }, PLANT]), 900)
  assert.equal(longest([PLANT, { filter: '#', maxAge: 900 }]), 100)
  assert.equal(longest([{ ...PLANT, filter: 'plant/7/#' }]), NEVER, 'nothing is said of the other topics any more')
  assert.equal(longest([], 50), 50)
  assert.equal(longest([], 10), 20, 'local copies last as long as the default age')
})

test('local copies stay while a move to a short-lived archive is held, because an undo would not bring its packs back', () => {
  const archives = [{ name: 'cold', maxAge: 100 }]
  const before = resolverOf([], { maxAge: 900 }, archives).policy
  const moved = resolverOf([{ filter: 'plant/#', archive: 'cold', keepLocal: 10 }], { maxAge: 900 }, archives)
  const removed = (topics: TopicResolver) => [10, RELEASED].map((ageMs) => new ArchivePlan(topics).removedAt('plant/1', ageMs, false))
  assert.deepEqual(removed(new TopicResolver(moved.policy, [{ id: 'move', policy: before }])), ['none', 'none'])
  assert.deepEqual(removed(moved), ['archived', 'archived'])
})
