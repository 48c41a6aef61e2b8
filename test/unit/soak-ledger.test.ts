// SPDX-License-Identifier: Apache-2.0
// The soak's ledger notices each kind of wrong delivery.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Delivery, Ledger, type Outcome, Series } from '../soak/ledger.ts'

const OUTCOMES: readonly Outcome[] = ['acknowledged', 'unknown', 'aborted', 'acknowledged']

/** What an ordered ledger objects to after these sequences have arrived. */
function problemsAfter(sequences: readonly number[], change: (delivery: Delivery, at: number) => Partial<Delivery> = () => ({})): string {
  const series = new Series('acme/orders/0')
  for (const outcome of OUTCOMES) series.next().settle(outcome)
  const ledger = new Ledger('reader', [{ topic: 'orders', series }], { isOrdered: true })
  for (const [at, sequence] of sequences.entries()) {
    const delivery = { topic: 'orders', payload: series.payloadOf(sequence) }
    ledger.receive({ ...delivery, ...change(delivery, at) })
  }
  return [...ledger.missing(new Map([[series, OUTCOMES.length]])), ...ledger.violations()].join('\n')
}

test('a message with an unknown outcome is optional, and a redelivery is no duplicate', () => {
  assert.equal(problemsAfter([0, 3]), '')
  assert.equal(problemsAfter([0, 3, 1]), '')
  for (const fields of [{ mayRepeat: true }, { record: 'offset 7' }])
    assert.equal(
      problemsAfter([0, 3, 0], () => fields),
      '',
    )
})

test('lost, duplicated, reordered, aborted, altered and foreign messages are reported', () => {
  assert.match(problemsAfter([3]), /lacks 1 of 4, from 0 to 0/)
  assert.match(problemsAfter([0, 1, 1, 3]), /1 is duplicated/)
  assert.match(
    problemsAfter([0, 3, 3], (_, at) => ({ record: `offset ${at}` })),
    /3 is duplicated/,
  )
  assert.match(problemsAfter([3, 0]), /0 arrived after 3/)
  assert.match(problemsAfter([0, 2, 3]), /2 was aborted/)
  assert.match(problemsAfter([0, 3, 4]), /foreign/)
  assert.match(
    problemsAfter([0, 3], ({ payload }) => ({ payload: JSON.stringify(JSON.parse(payload)) })),
    /altered/,
  )
  assert.match(
    problemsAfter([0, 3], ({ payload }) => ({ payload: payload.replace('acme', 'default') })),
    /foreign/,
  )
})

test('a compacted series owes the last message of each key, and replaced ones are counted', () => {
  const series = new Series('acme/states/0', 'compacted')
  for (let count = 0; count < 50; count++) series.next().settle('acknowledged')
  const ledger = new Ledger('reader', [{ topic: 'states', series }], { isOrdered: true })
  for (const sequence of [3, 24, 48]) ledger.receive({ topic: 'states', payload: series.payloadOf(sequence) })
  assert.match(ledger.missing(new Map([[series, 50]])).join(), /lacks 1 of 50, from 49 to 49/)
  assert.deepEqual(
    [24, 25].map((end) => ledger.replacedBefore(new Map([[series, end]]))),
    [0, 1],
  )
})
