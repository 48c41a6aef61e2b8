// SPDX-License-Identifier: Apache-2.0
// No RocketMQ request takes unbounded work to decode, or more memory than its call is charged.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { depth } from '../depth.ts'
import type { Tally } from './rocketmq-requests.ts'
import { runInSmallHeap } from './small-heap.ts'

const FUZZER = new URL('./rocketmq-requests.js', import.meta.url)
const PROTO = fileURLToPath(new URL('../../../src/contract/proto/rocketmq.proto', import.meta.url))
const SEED = Number(process.env['FUZZ_SEED'] ?? 1)
const RUNS = Number(process.env['FUZZ_RUNS'] ?? depth(400, 1_500))

test('generated and corrupted requests are decoded within their bounds, or refused with a status', () => {
  const tally = runInSmallHeap<Tally>(FUZZER, 'fuzzRequests', PROTO, SEED, RUNS)
  const { decoded = 0, BAD_REQUEST: malformed = 0 } = tally
  assert.ok(decoded > RUNS / 3 && malformed > RUNS / 10, JSON.stringify(tally))
})

test('a flood of any field is refused, and the largest request within the limits is decoded', () => {
  const { decoded, ...refused } = runInSmallHeap<Tally>(FUZZER, 'floodRequests', PROTO)
  assert.equal(decoded, 1)
  assert.deepEqual(Object.keys(refused).sort(), ['BAD_REQUEST', 'MESSAGE_PROPERTIES_TOO_LARGE', 'PAYLOAD_TOO_LARGE'])
})
