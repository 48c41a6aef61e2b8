// SPDX-License-Identifier: Apache-2.0
// Server-side partition assignment.
import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { must } from '#base/assert'
import { ASSIGNORS, type Subscriber } from '../../../../../../src/protocol/kafka/group/core/assignors.ts'
import { listPartitions, NO_PARTITIONS, without } from '../../../../../../src/protocol/kafka/group/core/partition-set.ts'

const [A, B, C] = ['a'.repeat(32), 'b'.repeat(32), 'c'.repeat(32)]
const uniform = must(ASSIGNORS.get('uniform'), 'it exists')
const range = must(ASSIGNORS.get('range'), 'it exists')
const fresh = (name: string, ...topicIds: string[]): Subscriber => ({ name, topicIds, target: NO_PARTITIONS })

describe('the assignors', () => {
  it("uniform moves only a new member's share of the partitions", () => {
    const counts = new Map([
      [A, 50],
      [B, 7],
      [C, 43],
    ])
    let members: Subscriber[] = []
    for (let count = 1; count <= 30; count++) {
      const before = [...members, fresh(`m${count}`, A, B, C)]
      members = uniform(before, counts).map((target, at) => ({ ...must(before[at], 'aligned'), target }))
      const sizes = members.map(({ target }) => target.size)
      assert.ok(Math.max(...sizes) - Math.min(...sizes) <= 1)
      const moved = members.reduce((sum, { target }, at) => sum + without(target, before[at]?.target ?? NO_PARTITIONS).size, 0)
      assert.equal(moved, Math.floor(100 / count))
    }
  })

  it('uniform balances members with different subscriptions', () => {
    const targets = uniform(
      [fresh('x', A, B), fresh('y', A), fresh('z', B, C)],
      new Map([
        [A, 6],
        [B, 4],
        [C, 2],
      ]),
    )
    assert.deepEqual(
      targets.map(({ size }) => size),
      [4, 4, 4],
    )
  })

  it('range gives a member the same partition numbers of equally sized topics', () => {
    const targets = range(
      [fresh('y', A, B), fresh('x', A, B)],
      new Map([
        [A, 5],
        [B, 5],
      ]),
    )
    assert.deepEqual(
      targets.map((target) => listPartitions(target).map(({ partitions }) => partitions.join())),
      [
        ['3,4', '3,4'],
        ['0,1,2', '0,1,2'],
      ],
    )
  })
})
