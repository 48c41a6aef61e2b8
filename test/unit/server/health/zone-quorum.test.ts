// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Alarms } from '#base/alarms'
import { zoneQuorumCheck } from '#server'

/** Each group is written as the zones of its voters, with '-' for none. The first is the root. */
function problemWith(...groups: readonly string[]): string | undefined {
  let reported: string | undefined = 'nothing was reported'
  const alarms = {
    report: (_name: string, problem: string | undefined) => {
      reported = problem?.split(':')[0]
    },
  }
  const led = groups.map((zones, at) => ({ kind: at === 0 ? ('metadata' as const) : ('log' as const), voters: [...Buffer.from(zones)] }))
  zoneQuorumCheck(
    alarms as Alarms,
    () => led,
    (node) => String.fromCharCode(node).replace('-', '') || undefined,
  )(0)
  return reported
}

test('the alarm names each zone that holds a quorum, of the root or of logs', () => {
  assert.equal(problemWith('aab', 'abc'), 'zone "a" holds a quorum of 1 metadata group')
  assert.equal(problemWith('abc', 'bb', 'bab', 'aa-ac'), 'zone "b" holds a quorum of 2 logs; zone "a" holds a quorum of 1 log')
})

test('spread groups, moves, single voters and nodes without a zone raise nothing', () => {
  assert.equal(problemWith('abc', 'aabbc', 'aabc', 'ab', 'a', '---', 'a--', ''), undefined)
})
