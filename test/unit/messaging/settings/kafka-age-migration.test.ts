// SPDX-License-Identifier: Apache-2.0
// The entries that keep the retention of Kafka topics in an installation where `max_age` did not shorten it.
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { readTopicTable } from '#base/config/topic-table'
import type { PolicyRow } from '#contract/topic/policy-inputs'
import { type PartitionedTopic, TopicPolicy } from '#contract/topic/topic-policy'
import { TopicResolver } from '#contract/topic/topic-resolver'
import { keptKafkaAges } from '#messaging'
import { NodeHashing } from '#runtime'
import { resolverOf } from '../../contract/topic/resolvers.ts'

const HOUR = 3_600_000
const DAY = 24 * HOUR
const SHORT = { filter: '+', maxAge: HOUR }
const hashing = new NodeHashing(1)

const topic = (name: string, more: object = {}): PartitionedTopic => ({
  name,
  retentionBytes: Number.POSITIVE_INFINITY,
  expires: true,
  replicas: undefined,
  ...more,
})

/** The age in days of each topic that gets an entry. Also checks that a second run adds none. */
function migrated(rows: readonly PolicyRow[], topics: readonly PartitionedTopic[], heldRows?: readonly PolicyRow[], heldDays = 7) {
  const withRows = (first: readonly PolicyRow[]) =>
    new TopicResolver(
      new TopicPolicy({ ...resolverOf([...first, ...rows], { maxAge: 7 * DAY }, [{ name: 'cold' }]).policy.inputs, unset: ['maxAge'] }),
      heldRows && [{ id: 'held', policy: resolverOf(heldRows, { maxAge: heldDays * DAY }).policy }],
    )
  const entries = keptKafkaAges(withRows([]), [], topics, hashing)
  const after = withRows(
    entries.map(({ name, table }) => {
      const reading = readTopicTable(name, table)
      assert.ok(reading.kind === 'read' && /^[\w.-]{1,128}$/.test(name), name)
      return { ...reading.row, name }
    }),
  )
  assert.deepEqual(keptKafkaAges(after, entries, topics, hashing), [])
  assert.equal(new Set(entries.map(({ name }) => name)).size, entries.length)
  const changed = topics.filter(({ name }) => entries.some(({ table }) => table.filter === name))
  return { after, days: Object.fromEntries(changed.map((one) => [one.name, after.age(one.name, one).value / DAY])) }
}

it('only the topics whose retention would fall get an entry, and keep their other settings', () => {
  const { days, after } = migrated(
    [
      { filter: 'long', maxAge: 90 * DAY },
      { filter: 'archived', archive: 'cold', maxAge: HOUR },
      { ...SHORT, storage: 'segment' },
    ],
    [
      topic('default'),
      topic('month', { retentionMs: 30 * DAY }),
      topic('forever', { retentionMs: Number.POSITIVE_INFINITY }),
      topic('shorter', { retentionMs: 1000 }),
      topic('compacted', { expires: false }),
      topic('long'),
      topic('archived'),
    ],
  )
  assert.deepEqual(days, { default: 7, month: 30, forever: 36_500 })
  assert.deepEqual([after.resolve('month').own('storage'), after.age('other', 'shared').value], ['segment', HOUR])
})

it('what a held change keeps is kept', () => {
  assert.deepEqual(migrated([SHORT], [topic('a')], [SHORT], 30).days, { a: 30 })
  assert.deepEqual(migrated([SHORT], [topic('a', { held: { id: 'h', retentionMs: 60 * DAY, hasPolicy: false } })]).days, { a: 60 })
})

it('an undo of a held change cannot shorten a topic, and the entry shortens nothing of its name', () => {
  const { days, after } = migrated([{ filter: '+', maxAge: 90 * DAY }], [topic('a', { retentionMs: 30 * DAY })], [SHORT])
  assert.deepEqual([days, after.age('a', 'shared').value], [{ a: 30 }, 90 * DAY])
})

it('long names that differ only at their end get entries of their own', () => {
  const names = ['1', '2'].map((end) => 'x'.repeat(248) + end)
  assert.deepEqual(
    Object.keys(
      migrated(
        [SHORT],
        names.map((name) => topic(name)),
      ).days,
    ),
    names,
  )
})
