// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { Backoff } from '#base/async/backoff'
import { asOneBuffer, type Gathered } from '#base/binary/gathered'
import { Forwarder } from '../../../../src/raft/peer/forwarder.ts'
import { PendingProposals } from '../../../../src/raft/pending-proposals.ts'
import { decodeFrame, encodeFrame } from '../../../../src/raft/wire/message-codec.ts'
import { FrameSender } from '../../../../src/server/grpc/frame-sender.ts'
import type { GrpcLink } from '../../../../src/server/grpc/grpc-link.ts'
import { decodeFrames } from '../../../../src/server/grpc/wire/peer-codec.ts'
import type { WireListener } from '../../../../src/server/grpc/wire/wire.ts'
import { SimRandom } from '../../../sim/world/random.ts'
import { HandClock } from '../../hand-clock.ts'

const [LEADER, FOLLOWER] = [1, 2]
const MIB = 1 << 20
const GROUPS = 16
const PROPOSALS = 48

test('a burst of proposals that exceeds the queue of the connection commits, in the order of each group', async () => {
  const clock = new HandClock()
  const inTransit: [Gathered, () => void][] = []
  const wire = {
    listen: (listener: WireListener) => listener.onAccepted?.(),
    write: (message: Gathered, written: () => void) => inTransit.push([message, written]) < 0,
  }
  const sender = new FrameSender(clock, new Backoff({ initialMs: 1, maxMs: 1 }, new SimRandom(1)), {
    queueBytesMax: 16 * MIB,
    connect: async () => ({ peer: { bootEpoch: 1 }, wire: async () => wire }) as unknown as GrpcLink,
    onLoss: () => {
      for (const forwarder of forwarders) forwarder.unreachable(LEADER)
    },
    onFailure: assert.ifError,
  })
  const forwarders: readonly Forwarder[] = Array.from({ length: GROUPS }, (_, group) => {
    return new Forwarder({
      group,
      proposals: new PendingProposals(),
      send: (_to, message) => sender.send(encodeFrame([message])),
      congestion: {
        isCongested: (_to, bytes) => sender.isCongested(bytes),
        whenDrained: (_to, bytes, send) => sender.whenDrained(bytes, send),
      },
      responseTicks: 3,
      requestsMax: 1000,
      firstRequest: 1,
    })
  })
  await setImmediate()

  const committed: number[] = []
  const propose = (number: number, data: Buffer): void =>
    forwarders[number % GROUPS]?.propose(LEADER, data, {
      committed: () => void committed.push(number),
      failed: () => void clock.after(100, () => propose(number, data)),
    })
  const large = Buffer.alloc(MIB)
  for (let number = 0; number < PROPOSALS - 1; number++) propose(number, large)
  clock.endTurn()
  propose(PROPOSALS - 1, Buffer.alloc(1))

  // The connection carries one message in 10 ms.
  for (let index = 0; committed.length < PROPOSALS && clock.nowMs < 2000; clock.pass(10)) {
    clock.endTurn()
    const [message, written] = inTransit.shift() ?? []
    if (message === undefined) continue
    for (const sent of decodeFrames(asOneBuffer(message)).flatMap((frame) => decodeFrame(frame, FOLLOWER, LEADER))) {
      assert.ok(sent.kind === 'proposeRequest')
      const { group, request, data } = sent
      const entry = { index: ++index, term: 1 }
      forwarders[group]?.applied({ ...entry, kind: 'normal', data }, undefined)
      forwarders[group]?.onProposeResponse(
        LEADER,
        { kind: 'proposeResponse', group, request, outcome: { kind: 'appended', ...entry } },
        index,
      )
    }
    written?.()
  }
  assert.equal(committed.length, PROPOSALS)
  const last = committed.filter((number) => number % GROUPS === GROUPS - 1)
  assert.deepEqual(last, [15, 31, 47], 'a small proposal does not overtake those that wait')
})
