// SPDX-License-Identifier: Apache-2.0
// When a broker's deduplication sequences are released, including at shutdown.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Logger } from '#base/port/logger'
import { PROVISIONAL_LOGS } from '#contract/client/engine-client'
import { DeferredReleases, SEQUENCE_SERVICE, SequenceTransfer, sequenceTransferService } from '#messaging'
import { RpcMesh } from '../../meta/rpc-mesh.ts'
import { ManualClock } from '../../raft/log/manual-clock.ts'
import { settled } from '../shard-store-fake.ts'

const SILENT: Logger = { log: () => undefined, scope: () => SILENT }

function setUp(isAlone = false) {
  const clock = new ManualClock()
  const mesh = new RpcMesh()
  const released: string[] = []
  const brokerOf = (node: number): DeferredReleases => {
    const { client, server } = mesh.endpoint(node)
    const store = {
      release: async (publisher: number, sequence: number, log?: number) =>
        released.push(`node ${node}: ${sequence} of ${publisher} in ${log ?? 'any log'}`) > 0,
      forget: async (publishers: readonly number[]) => void released.push(...publishers.map((one) => `node ${node}: all of ${one}`)),
    }
    const others = () => [3, 2, 1].filter((other) => other !== node)
    const sequences = new DeferredReleases(store, new SequenceTransfer({ client, others, isAlone: () => isAlone }), clock, SILENT)
    server.register(
      SEQUENCE_SERVICE,
      sequenceTransferService((releases) => sequences.takeOver(releases)),
    )
    return sequences
  }
  const pass = async (seconds: number): Promise<void> => {
    for (let left = seconds; left > 0; left--) {
      clock.advance(1000)
      await settled()
    }
  }
  return { mesh, released, pass, first: brokerOf(1), second: brokerOf(2), third: brokerOf(3) }
}

test('the sequences of a broker that stops are released by another one, a minute later', async () => {
  const { released, pass, third } = setUp()
  await third.release(7, 70_000, 4)
  await third.release(8, 70_001, PROVISIONAL_LOGS)
  await third.forget([9])
  await third.stop()
  await pass(59)
  assert.deepEqual(released, [])
  await pass(2)
  assert.deepEqual(released, ['node 1: 70000 of 7 in 4', 'node 1: 70001 of 8 in any log', 'node 1: all of 9'])
})

test('a large handover skips an unreachable node, and each sequence is released once', async () => {
  const { mesh, released, pass, third } = setUp()
  mesh.cut.add(1)
  for (let publisher = 0; publisher < 4_500; publisher++) await third.release(publisher, 70_000, 0)
  await third.stop()
  await pass(70)
  assert.deepEqual([released.length, new Set(released).size], [4_500, 4_500])
})

test('when brokers stop in turn, the last one releases all their sequences', async () => {
  const { released, first, second, third } = setUp()
  await first.forget([1])
  await second.forget([2])
  await first.stop()
  await second.stop()
  assert.deepEqual(released, [])
  await third.stop()
  assert.deepEqual(released, ['node 3: all of 2', 'node 3: all of 1'])
})

test('nothing is released while a silent broker may publish, unless all nodes end together', async () => {
  for (const isAlone of [false, true]) {
    const { mesh, released, pass, first, third } = setUp(isAlone)
    await first.stop()
    mesh.cut.add(2)
    await third.forget([3])
    await third.stop()
    await pass(70)
    assert.deepEqual(released, isAlone ? ['node 3: all of 3'] : [])
  }
})

test('a broker that stops waits for three answers at most, and asks nobody when it has no sequences', async () => {
  const asked: number[] = []
  const unary = async (node: number): Promise<Buffer> => {
    asked.push(node)
    throw new PlatformError(ERROR_CODES.outcomeUnknown, 'no answer')
  }
  const handover = new SequenceTransfer({ client: { unary }, others: () => [1, 2, 3, 4, 5], isAlone: () => false })
  await handover.transfer([])
  assert.deepEqual(await handover.transfer([{ publisher: 1 }]), { left: [{ publisher: 1 }], othersMayPublish: true })
  assert.deepEqual(asked, [1, 2, 3])
})

test('a malformed request is rejected', async () => {
  const { client } = setUp().mesh.endpoint(2)
  for (const request of ['', '{}', '[1]', '[[]]', '[["1"]]', '[[1,2,3,4]]'])
    await assert.rejects(client.unary(1, `${SEQUENCE_SERVICE}/takeOver`, Buffer.from(request), 1_000), (error) =>
      isPlatformError(error, ERROR_CODES.invalid),
    )
})
