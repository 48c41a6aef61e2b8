// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { Socket } from 'node:net'
import { test } from 'node:test'
import { getHeapSpaceStatistics } from 'node:v8'
import { IS_TESTED_VERSION, YoungGeneration } from '../../../../src/runtime/node-memory.ts'
import { SocketCount } from '../../../../src/runtime/socket/socket-count.ts'

test('a pinned young generation does not grow for surviving objects until it is released', {
  skip: !IS_TESTED_VERSION && 'the heap is not tuned on this Node.js version',
}, (context) => {
  const youngBytes = (): number => getHeapSpaceStatistics().find((space) => space.space_name === 'new_space')?.space_size ?? 0
  const kept: object[] = []
  const keepMore = (): void => {
    for (let count = 0; count < 1_000_000; count++) kept.push(JSON.parse('{"a":1,"b":2}') as object)
  }
  context.mock.timers.enable({ apis: ['setTimeout'] })
  new YoungGeneration().hold()
  keepMore()
  const heldBytes = youngBytes()
  context.mock.timers.tick(1_000)
  keepMore()
  assert.ok(youngBytes() > heldBytes)
})

test('the young generation is pinned while the connection count grows, but not during churn', () => {
  let holds = 0
  const count = new SocketCount(1000, { hold: () => void holds++ })
  for (let round = 0; round < 3; round++) {
    const sockets = Array.from({ length: 300 }, () => new Socket())
    for (const socket of sockets) count.admit(socket)
    for (const socket of sockets) socket.emit('close')
  }
  assert.equal(holds, 2)
})
