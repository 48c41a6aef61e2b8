// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Clock } from '#base/port/clock'
import { HeldPackets } from '../../../../../src/protocol/mqtt/window/held-packets.ts'

/** The test decides when each commit completes and how long it took. */
function bench(onConfirm = (): void => undefined) {
  let nowMs = 0
  const ends: (() => void)[] = []
  const clock = { monotonic: () => nowMs, endOfTurn: (fire: () => void) => setImmediate(fire) } as unknown as Clock
  const sent: string[] = []
  const confirmed: number[] = []
  const packets = new HeldPackets(clock, {
    commit: () => new Promise((resolve) => ends.push(resolve)),
    shared: {
      confirm: async () => {
        confirmed.push(nowMs)
        onConfirm()
      },
    },
    link: { sendBytes: (bytes) => void sent.push(bytes.toString()) },
    failed: (error) => assert.fail(String(error)),
  })
  const turn = (): Promise<void> => new Promise((resolve) => setImmediate(() => setImmediate(resolve)))
  const commit = async (afterMs: number): Promise<void> => {
    nowMs += afterMs
    ends.shift()?.()
    await turn()
  }
  return { packets, sent, confirmed, turn, commit }
}

test('packets are sent in order once the state that they depend on is committed', async () => {
  const { packets, sent, confirmed, turn, commit } = bench()
  packets.add(Buffer.from('a'), 1)
  packets.add(Buffer.from('b'))
  await turn()
  packets.add(Buffer.from('c'), 2)
  assert.deepEqual(sent, [])
  await commit(20)
  assert.deepEqual(sent, ['a', 'b'])
  await commit(20)
  assert.deepEqual([sent, confirmed, packets.waiting], [['a', 'b', 'c'], [], false])
})

test('only withdrawn messages are left unsent, whether or not their commit has started', async () => {
  const { packets, sent, turn, commit } = bench()
  for (const [text, packetId] of [
    ['a', 1],
    ['release', 0],
    ['b', 2],
  ] as const)
    packets.add(Buffer.from(text), packetId)
  await turn()
  packets.add(Buffer.from('c'), 3)
  packets.add(Buffer.from('d'), 4)
  assert.deepEqual(
    packets.withdraw((packetId) => packetId % 2 === 1),
    [1, 3],
  )
  assert.deepEqual(
    packets.withdraw((packetId) => packetId % 2 === 1),
    [],
  )
  await commit(1)
  await commit(1)
  assert.deepEqual(sent, ['release', 'b', 'd'])
})

test('messages marked as kept can no longer be withdrawn, and are sent in order', async () => {
  const { packets, sent, turn, commit } = bench()
  packets.add(Buffer.from('a'), 1)
  packets.add(Buffer.from('b'), 2)
  await turn()
  packets.add(Buffer.from('c'), 3)
  packets.add(Buffer.from('d'), 4)
  packets.keep((packetId) => packetId % 2 === 1)
  assert.deepEqual(
    packets.withdraw(() => true),
    [2, 4],
  )
  await commit(1)
  await commit(1)
  assert.deepEqual(sent, ['a', 'c'])
})

test('a stalled node confirms that it still owns the messages before sending them', async () => {
  const { packets, sent, confirmed, turn, commit } = bench(() => packets.withdraw(() => true))
  packets.add(Buffer.from('a'), 1)
  await turn()
  await commit(8_000)
  assert.deepEqual([sent, confirmed], [[], [8_000]])
})

test('a required commit holds the next packet, and those behind it leave without another', async () => {
  const { packets, sent, turn, commit } = bench()
  packets.requireCommit()
  assert.equal(packets.waiting, true)
  packets.addBehind(Buffer.from('a'), 1)
  await turn()
  packets.addBehind(Buffer.from('b'), 2)
  assert.deepEqual(sent, [])
  await commit(1)
  assert.deepEqual([sent, packets.waiting], [['a', 'b'], false])
})
