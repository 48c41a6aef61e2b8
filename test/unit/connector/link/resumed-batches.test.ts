// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { NodeCompression } from '#runtime'
import { BatchCompression } from '../../../../src/connector/link/batch-compression.ts'
import { LinkConnection } from '../../../../src/connector/link/link-connection.ts'
import { type KeptPayloads, PartialBatches } from '../../../../src/connector/link/partial-batches.ts'
import { SimRandom } from '../../../sim/world/random.ts'
import { HandClock } from '../../hand-clock.ts'

const STATE = { type: 'state', cluster: 'hub', generation: 1, sequence: 1 } as const
const HASHING = { hash: (digest: string, bytes: Buffer) => createHash(digest).update(bytes).digest() }
const [IMAGE, OTHER_IMAGE] = [1, 2].map((seed) => new SimRandom(seed).bytes(250_000)) as [Buffer, Buffer]
const clock = new HandClock()

/** Sends a batch over a connection that breaks after `budget` bytes, or before the ack. Without `kept`, the receiver's greeting offers no resuming. */
async function attempt(kept: KeptPayloads | undefined, head: string, payloads: Buffer, budget: number) {
  const sent: Buffer[] = []
  const sender = new LinkConnection(clock, { write: (bytes) => sent.push(bytes) > 0, close: () => {} })
  const write = (bytes: Buffer): boolean => {
    sender.received(bytes)
    return true
  }
  const receiver = new LinkConnection(clock, { write, close: () => {} })
  for (const side of [sender, receiver]) side.admit()
  if (kept === undefined) receiver.send(STATE)
  else receiver.greet(STATE, kept)
  const compression = new BatchCompression(new NodeCompression())
  const content = Buffer.concat([Buffer.from(head), payloads])
  void sender.transfer(0, 0, await compression.deflateResumable(content, head.length, HASHING))
  const wire = Buffer.concat(sent)
  receiver.received(wire.subarray(0, budget))
  const arriving = receiver.expect('batch')
  receiver.close('the line broke')
  const batch = await arriving
  if (batch !== undefined) assert.ok(content.equals(await compression.inflate(batch.bytes)))
  return { hasArrived: batch !== undefined, wire, end: receiver.end?.reason }
}

test('a batch crosses a line that breaks before each end, although its head changes, and is kept until acknowledged', async () => {
  const kept = new PartialBatches(clock).of('plant')
  const arrivals: boolean[] = []
  for (const [count, budget] of [100_000, 130, 100_000, 100_000, 500].entries())
    arrivals.push((await attempt(kept, `lifetime ${1000 ** count}`, IMAGE, budget)).hasArrived)
  assert.deepEqual(arrivals, [false, false, false, true, true])
})

test('other payloads and other links do not resume from a partial batch', async () => {
  const all = new PartialBatches(clock)
  await attempt(all.of('plant'), 'head', IMAGE, 200_000)
  assert.equal((await attempt(all.of('plant'), 'head', OTHER_IMAGE, 200_000)).hasArrived, false)
  assert.equal((await attempt(all.of('ship'), 'head', IMAGE, 200_000)).hasArrived, false)
  assert.equal((await attempt(all.of('plant'), 'head', IMAGE, 200_000)).hasArrived, true)
})

test('a receiver that cannot resume gets the whole batch and no unknown frame', async () => {
  const { hasArrived, wire } = await attempt(undefined, 'head', IMAGE, 300_000)
  assert.deepEqual([hasArrived, wire.includes('resume')], [true, false])
})

test('the oldest partial batches are displaced, and one that was already offered ends the connection', async () => {
  const all = new PartialBatches(clock)
  await attempt(all.of('plant'), 'head', IMAGE, 200_000)
  const offered = all.of('plant').list()
  for (const digest of ['a', 'b']) all.of('ship').keep(digest, Buffer.alloc(32 * 1024 * 1024))
  const { end } = await attempt({ ...all.of('plant'), list: () => offered }, 'head', IMAGE, 300_000)
  assert.match(String(end), /no longer kept/)
})
